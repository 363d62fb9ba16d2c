//go:build linux

package account

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/crypto/ssh"
)

// maxKeysFile limits how much of a user's file is read.
const maxKeysFile = 16 << 20

// RevokeEverywhere disables the keys of some authorized_keys lines in the files of all users.
func RevokeEverywhere(lines []string) error {
	users, err := UserIDs()
	for _, user := range users {
		if a, missing := Lookup(user.Name); missing == nil {
			err = errors.Join(err, revoke(a.AuthorizedKeys(), lines))
		}
	}
	return err
}

// revoke turns the matching lines into comments. That requires no free space, keeps the file's owner and
// label, and changes nothing else if the user has linked the path to another file.
func revoke(path string, lines []string) error {
	if info, _ := os.Stat(path); info == nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	revoked := map[string]bool{}
	for _, line := range lines {
		revoked[keyOf([]byte(line))] = true
	}
	text, err := io.ReadAll(io.NewSectionReader(f, 0, maxKeysFile))
	var offset int64
	for line := range bytes.Lines(text) {
		if key := keyOf(line); err == nil && key != "" && revoked[key] {
			_, err = f.WriteAt([]byte("# revoked "), offset)
		}
		offset += int64(len(line))
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// keyOf returns "" if a line has no key.
func keyOf(line []byte) string {
	if key, _, _, _, err := ssh.ParseAuthorizedKey(line); err == nil {
		return string(key.Marshal())
	}
	return ""
}
