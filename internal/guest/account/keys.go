//go:build linux

package account

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// AuthorizedKeys returns the path of the user's authorized_keys file.
func (a *Account) AuthorizedKeys() string { return filepath.Join(a.Home, ".ssh", "authorized_keys") }

// Authorize adds keys to the user's authorized_keys file, and skips keys that are already listed.
func Authorize(a *Account, keys []string) error {
	path := a.AuthorizedKeys()
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := strings.TrimRight(string(old), "\n")
	for _, key := range keys {
		if key = strings.TrimSpace(key); !strings.Contains(text, key) {
			text = strings.TrimPrefix(text+"\n"+key, "\n")
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(path, []byte(text+"\n"), 0o600); err != nil {
		return err
	}
	return errors.Join(os.Lchown(filepath.Dir(path), int(a.UID), int(a.GID)), os.Lchown(path, int(a.UID), int(a.GID)))
}
