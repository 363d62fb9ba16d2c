//go:build linux

package account

import (
	"errors"
	"io/fs"
	"os"
)

// Recreated is the full name of a user that a restore has created because the user owns files.
const Recreated = "Owner of restored files"

// Entry is the name and the ID of a user or a group.
type Entry struct {
	Name string
	ID   uint32
}

// UserIDs lists the users in the order of /etc/passwd.
func UserIDs() ([]Entry, error) { return entries("/etc/passwd", 7) }

// GroupIDs lists the groups in the order of /etc/group.
func GroupIDs() ([]Entry, error) { return entries("/etc/group", 4) }

func entries(path string, fieldCount int) ([]Entry, error) {
	var all []Entry
	err := fields(path, fieldCount, func(f []string) error {
		if n, err := number(f[2]); err == nil && f[0] != "" {
			all = append(all, Entry{Name: f[0], ID: n})
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return all, err
}

// Usable returns the IDs unchanged if this guest can use them. It replaces any other ID with 0.
func Usable(uid, gid uint32) (usableUID, usableGID uint32) {
	return mappedID("uid", uid), mappedID("gid", gid)
}

// AddGroup creates a group with the given ID.
func AddGroup(name string, gid uint32) error {
	if _, err := os.Stat("/etc/gshadow"); err == nil {
		if err := appendLine("/etc/gshadow", name, "!", "", ""); err != nil {
			return err
		}
	}
	return appendLine("/etc/group", name, "x", id(gid), "")
}
