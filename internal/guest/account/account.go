//go:build linux

// Package account reads and edits the users and groups of a guest. It replaces os/user, which does
// not report login shells and requires the C library to read a user's groups.
package account

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrUnknown means that the user or group does not exist.
var ErrUnknown = errors.New("no such user")

// Account is an entry of /etc/passwd, together with the user's supplementary groups.
type Account struct {
	Name, FullName, Home, Shell string
	UID, GID                    uint32
	Groups                      []uint32
}

// Lookup finds a user by name, or by ID if the name has the form #ID.
func Lookup(name string) (*Account, error) {
	var found *Account
	err := fields("/etc/passwd", 7, func(f []string) error {
		if f[0] != name && "#"+f[2] != name || found != nil {
			return nil
		}
		name = f[0]
		uid, err := number(f[2])
		if err != nil {
			return err
		}
		gid, err := number(f[3])
		if err != nil {
			return err
		}
		found = &Account{Name: name, UID: mappedID("uid", uid), GID: mappedID("gid", gid), FullName: f[4], Home: f[5], Shell: f[6]}
		if found.Shell == "" {
			found.Shell = "/bin/sh"
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, fmt.Errorf("%w: %s", ErrUnknown, name)
	}
	return found, fields("/etc/group", 4, func(f []string) error {
		if !slices.Contains(strings.Split(f[3], ","), name) {
			return nil
		}
		gid, err := number(f[2])
		if gid == mappedID("gid", gid) {
			found.Groups = append(found.Groups, gid)
		}
		return err
	})
}

// Credential returns the credentials with which to start a process as the user. It returns nil if
// the current process already runs as that user.
func (a *Account) Credential() *syscall.Credential {
	if int(a.UID) == os.Geteuid() && int(a.GID) == os.Getegid() {
		return nil
	}
	return &syscall.Credential{Uid: a.UID, Gid: a.GID, Groups: a.Groups}
}

func number(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 32)
	return uint32(n), err
}

// fields calls f for each line of a colon-separated file that has exactly count fields.
func fields(path string, count int, f func([]string) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		if parts := strings.Split(lines.Text(), ":"); len(parts) == count {
			if err := f(parts); err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
	}
	return lines.Err()
}

// LookupGroup returns the ID of the named group.
func LookupGroup(name string) (uint32, error) {
	err := fmt.Errorf("%w: group %s", ErrUnknown, name)
	var gid uint32
	if failed := fields("/etc/group", 4, func(f []string) error {
		if f[0] != name {
			return nil
		}
		gid, err = number(f[2])
		gid = mappedID("gid", gid)
		return err
	}); failed != nil {
		return 0, failed
	}
	return gid, err
}

// GroupNames returns the names of the user's primary and other groups.
func (a *Account) GroupNames() ([]string, error) {
	var names []string
	err := fields("/etc/group", 4, func(f []string) error {
		if gid, err := number(f[2]); err == nil && (gid == a.GID || slices.Contains(a.Groups, gid)) {
			names = append(names, f[0])
		}
		return nil
	})
	return names, err
}

// OnlyRootMapped reports whether root is the only user that this guest can run processes as. An
// example is a container without capabilities.
func OnlyRootMapped() bool {
	has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SETUID, 0, 0, 0)
	return err == nil && has == 0
}

// mappedID returns id if this guest can use it. Otherwise it returns 0, the ID of root. If an
// unprivileged user started the guest, the guest's user namespace maps only root.
func mappedID(kind string, id uint32) uint32 {
	if OnlyRootMapped() {
		return 0
	}
	data, err := os.ReadFile("/proc/self/" + kind + "_map")
	if err != nil {
		return id
	}
	for line := range strings.Lines(string(data)) {
		var first, outside, count uint64
		if _, err := fmt.Sscan(line, &first, &outside, &count); err == nil && uint64(id) >= first && uint64(id) < first+count {
			return id
		}
	}
	return 0
}
