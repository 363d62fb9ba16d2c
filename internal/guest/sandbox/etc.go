//go:build linux

package sandbox

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// sharedEtc lists the entries of the host's /etc that the guest can see. Programs use them to find
// libraries, host names, time zones, certificates and other programs. The list must not include
// personal data or credentials.
var sharedEtc = []string{
	"alternatives", "bash.bashrc", "bashrc", "ca-certificates", "ca-certificates.conf", "crypto-policies", "debian_version", "fonts", "gai.conf",
	"host.conf", "inputrc", "java-11-openjdk", "java-17-openjdk", "java-21-openjdk", "java-25-openjdk", "ld.so.cache", "ld.so.conf", "ld.so.conf.d", "locale.alias",
	"locale.conf", "localtime", "login.defs", "magic", "mime.types", "networks", "nsswitch.conf", "os-release", "perl", "pki",
	"profile", "protocols", "python3", "redhat-release", "resolv.conf", "rpc", "services", "shells", "skel",
	"ssl/certs", "ssl/openssl.cnf", "terminfo", "vim", "xattr.conf",
}

func layOutEtc() error {
	for _, dir := range []string{"etc/ssl", "etc/profile.d", "home", "run", "tmp", "var/tmp", "var/log", "var/cache"} {
		if err := makeDir(dir); err != nil {
			return err
		}
	}
	for _, dir := range []string{"tmp", "var/tmp"} {
		if err := os.Chmod(dir, 0o777|fs.ModeSticky); err != nil {
			return err
		}
	}
	for _, name := range sharedEtc {
		if err := show("/etc/" + name); err != nil {
			return err
		}
	}
	if err := showAgent(); err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		text func() (string, error)
	}{
		{"passwd", func() (string, error) { return accounts("/etc/passwd") }},
		{"group", func() (string, error) { return accounts("/etc/group") }},
		{"timezone", func() (string, error) { return readHostFile("/etc/timezone") }},
		{"hosts", func() (string, error) { return "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n", nil }},
	} {
		if err := writeIfMissing("etc/"+f.name, f.text); err != nil {
			return err
		}
	}
	return nil
}

// writeIfMissing creates a file if it does not exist, and so preserves the guest's later changes.
// It also rewrites an empty file, which a power failure of the host can leave behind.
func writeIfMissing(path string, text func() (string, error)) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case info.Size() > 0 || !info.Mode().IsRegular():
		return nil
	}
	content, err := text()
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(content), 0o644) //nolint:gosec // every user reads it
}

// readHostFile returns the contents of a file on the host, or "" if the file does not exist.
func readHostFile(path string) (string, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return string(data), err
}

// accounts returns the system accounts from the host's passwd or group file. It omits regular
// users, so that the guest does not learn their names or home directories.
func accounts(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read
	var b strings.Builder
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Split(lines.Text(), ":")
		if len(fields) < 4 {
			continue
		}
		id, err := strconv.Atoi(fields[2])
		if err != nil || id >= 1000 && id != 65534 {
			continue
		}
		if len(fields) == 4 {
			fields[3] = "" // remove the group's members
		} else if id == 0 {
			fields[5] = "/root"
		}
		fmt.Fprintln(&b, strings.Join(fields, ":"))
	}
	return b.String(), nil
}
