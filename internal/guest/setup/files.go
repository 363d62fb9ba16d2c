//go:build linux

package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// writeFile writes a file and creates its parent directories. When it retries an interrupted append
// operation, it first checks the end of the file. If the content is already there, writeFile does
// not append it again.
func writeFile(f userdata.File, again bool) error {
	uid, gid, err := owner(f.Owner)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	if err := makeDirs(filepath.Dir(f.Path), uid, gid); err != nil {
		return err
	}
	flags := os.O_CREATE | os.O_WRONLY | os.O_TRUNC
	if f.Append {
		flags = os.O_CREATE | os.O_WRONLY | os.O_APPEND
		if old, err := os.ReadFile(f.Path); again && err == nil && bytes.HasSuffix(old, f.Content) {
			f.Content = nil
		}
	}
	file, err := os.OpenFile(f.Path, flags, 0o600) // keep the file private until its owner is set
	if err != nil {
		return err
	}
	_, err = file.Write(f.Content)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if uid >= 0 || gid >= 0 {
		if err := os.Chown(f.Path, uid, gid); err != nil {
			return err
		}
	}
	return unix.Chmod(f.Path, uint32(f.Permissions)) // os.Chmod would expect the setuid, setgid and sticky bits at other positions
}

// makeDirs creates a directory and its missing parents. Each new directory gets the given owner and
// group.
func makeDirs(dir string, uid, gid int) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDirs(filepath.Dir(dir), uid, gid); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil { //nolint:gosec // the mode that cloud-init uses
		return err
	}
	return os.Chown(dir, uid, gid)
}

// owner resolves "user:group" to IDs. It returns -1 for a part that is omitted.
func owner(names string) (uid, gid int, err error) {
	uid, gid = -1, -1
	user, group, _ := strings.Cut(names, ":")
	user, group = strings.TrimSpace(user), strings.TrimSpace(group)
	if user != "" {
		a, err := account.Lookup(user)
		if err != nil {
			return 0, 0, err
		}
		uid = int(a.UID)
	}
	if group != "" {
		id, err := account.LookupGroup(group)
		if err != nil {
			return 0, 0, err
		}
		gid = int(id)
	}
	return uid, gid, nil
}

// KeepHostname sets the kernel's hostname without changing /etc/hostname or /etc/hosts.
func KeepHostname(name string) error {
	if err := unix.Sethostname([]byte(name)); err != nil {
		return fmt.Errorf("hostname: %w", err)
	}
	return nil
}

// SetHostname sets the hostname in the kernel, /etc/hostname and /etc/hosts. fqdn may be empty.
func SetHostname(name, fqdn string) error {
	if err := KeepHostname(name); err != nil {
		return err
	}
	hosts, err := os.ReadFile("/etc/hosts")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	const address = "127.0.1.1" // Debian's address for the machine's own name
	lines := []string{strings.Join(strings.Fields(address+" "+fqdn+" "+name), " ")}
	for line := range strings.Lines(string(hosts)) {
		if !strings.HasPrefix(line, address) {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
	}
	return errors.Join( // write in place, because these files are mount points in a container
		os.WriteFile("/etc/hostname", []byte(name+"\n"), 0o644),                   //nolint:gosec // every user reads it
		os.WriteFile("/etc/hosts", []byte(strings.Join(lines, "\n")+"\n"), 0o644), //nolint:gosec // every user reads it
	)
}

func setTimezone(name string) error {
	zone := "/usr/share/zoneinfo" + filepath.Clean("/"+name)
	if info, err := os.Stat(zone); err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("timezone: %q was not found in this guest", name)
	}
	if err := os.Remove("/etc/localtime"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(os.Symlink(zone, "/etc/localtime"), os.WriteFile("/etc/timezone", []byte(name+"\n"), 0o644)) //nolint:gosec // every user reads it
}
