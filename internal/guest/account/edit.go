//go:build linux

package account

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// New describes a user to create. This package edits the account files directly, because small
// images do not have useradd.
type New struct {
	Name, FullName, Home, Shell, PrimaryGroup string
	Groups                                    []string
	UID                                       *uint32 // if nil, a free ID is chosen
	PasswordHash                              string
	System, NoHome, NoOwnGroup                bool
}

// editing serializes the read-modify-write cycles of the account files.
var editing sync.Mutex

// Make creates a user, its group and its home directory.
func Make(u *New) (*Account, error) {
	uid, err := freeID("/etc/passwd", 7, u.System, 0)
	if err != nil {
		return nil, err
	}
	if u.UID != nil {
		uid = *u.UID
	}
	primary := u.PrimaryGroup
	if primary == "" {
		primary = u.Name
		if u.NoOwnGroup {
			primary = "users"
		}
	}
	gid, err := makeGroup(primary, u.System, uid)
	if err != nil {
		return nil, err
	}
	uid = mappedID("uid", uid)
	home, shell := u.Home, u.Shell
	if home == "" {
		home = "/home/" + u.Name
	}
	if shell == "" {
		shell = "/bin/sh"
		if _, err := os.Stat("/bin/bash"); err == nil {
			shell = "/bin/bash"
		}
	}
	if !u.NoHome && !u.System {
		if err := makeHome(home, int(uid), int(gid)); err != nil {
			return nil, err
		}
	}
	for _, group := range u.Groups {
		if _, err := MakeGroup(group, false); err != nil {
			return nil, err
		}
		if err := Join(u.Name, group); err != nil {
			return nil, err
		}
	}
	if _, err := os.Stat("/etc/shadow"); err == nil {
		hash := u.PasswordHash
		if hash == "" {
			hash = "!"
		}
		if err := appendLine("/etc/shadow", u.Name, hash, "", "", "", "", "", "", ""); err != nil {
			return nil, err
		}
	}
	// The passwd entry is written last, so that every user listed there is completely set up.
	if err := appendLine("/etc/passwd", u.Name, "x", id(uid), id(gid), u.FullName, home, shell); err != nil {
		return nil, err
	}
	return Lookup(u.Name)
}

func id(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// MakeGroup returns the ID of a group, and creates the group if it does not exist.
func MakeGroup(name string, system bool) (uint32, error) { return makeGroup(name, system, 0) }

// makeGroup is like MakeGroup, but gives a new group the preferred ID, unless that ID is 0 or
// belongs to another group.
func makeGroup(name string, system bool, preferred uint32) (uint32, error) {
	if gid, err := LookupGroup(name); !errors.Is(err, ErrUnknown) {
		return gid, err
	}
	gid, err := freeID("/etc/group", 4, system, preferred)
	if err != nil {
		return 0, err
	}
	return mappedID("gid", gid), AddGroup(name, gid)
}

// Join makes user a member of group.
func Join(user, group string) error {
	return edit("/etc/group", func(lines []string) ([]string, error) {
		for i, line := range lines {
			f := strings.Split(line, ":")
			if f[0] != group || len(f) != 4 {
				continue
			}
			members := slices.DeleteFunc(strings.Split(f[3], ","), func(m string) bool { return m == "" || m == user })
			f[3] = strings.Join(append(members, user), ",")
			lines[i] = strings.Join(f, ":")
			return lines, nil
		}
		return nil, fmt.Errorf("%w: group %s", ErrUnknown, group)
	})
}

// freeID returns an unused ID: the preferred ID if it is free, or else the first free ID in the
// login.defs(5) range for regular or system accounts.
func freeID(path string, fieldCount int, system bool, preferred uint32) (uint32, error) {
	taken := map[uint32]bool{0: true}
	if err := fields(path, fieldCount, func(f []string) error {
		n, err := number(f[2])
		taken[n] = true
		return err
	}); err != nil {
		return 0, err
	}
	if !taken[preferred] {
		return preferred, nil
	}
	first, last := uint32(1000), uint32(60000)
	if system {
		first, last = 200, 999
	}
	for n := first; n <= last; n++ {
		if !taken[n] {
			return n, nil
		}
	}
	return 0, fmt.Errorf("%s: no free ID is available", path)
}

// appendLine appends an entry to an account file, and removes any existing entry with the same
// name.
func appendLine(path string, f ...string) error {
	return edit(path, func(lines []string) ([]string, error) {
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, f[0]+":") })
		return append(lines, strings.Join(f, ":")), nil
	})
}

func edit(path string, change func([]string) ([]string, error)) error {
	editing.Lock()
	defer editing.Unlock()
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines, err := change(slices.DeleteFunc(strings.Split(string(data), "\n"), func(line string) bool { return line == "" }))
	if err != nil {
		return err
	}
	label := make([]byte, 256)
	size, unlabeled := unix.Getxattr(path, selinuxLabel, label)
	if err := atomicfile.Write(path, []byte(strings.Join(lines, "\n")+"\n"), info.Mode().Perm()); err != nil {
		return err
	}
	// PAM reads /etc/shadow through the file's group and label. Some guests are not permitted to set them.
	_ = os.Chown(path, -1, int(info.Sys().(*syscall.Stat_t).Gid))
	if unlabeled == nil {
		_ = unix.Setxattr(path, selinuxLabel, label[:size], 0)
	}
	return nil
}

const selinuxLabel = "security.selinux"

// makeHome creates a home directory from /etc/skel, unless the directory already exists.
func makeHome(home string, uid, gid int) error {
	if _, err := os.Stat(home); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(home), 0o755); err != nil { //nolint:gosec // every user must be able to traverse it
		return err
	}
	if err := os.Mkdir(home, 0o750); err != nil {
		return err
	}
	if _, err := os.Stat("/etc/skel"); err == nil {
		if err := os.CopyFS(home, os.DirFS("/etc/skel")); err != nil {
			return err
		}
	}
	return filepath.WalkDir(home, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, uid, gid) //nolint:gosec // no other user can access the directory yet
	})
}
