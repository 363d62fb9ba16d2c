//go:build unix

package guest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"
)

// maxFile is the maximum size of a file that a guest writes for its provider.
const maxFile = 64 << 10

// maxKey is the maximum length of a guest's host key. The key is copied into the status of a
// deployment. Without this limit, a guest could supply an SSH certificate as its key, and a
// certificate can be far too long for that status.
const maxKey = 4 << 10

// HostKey reads the public host key that a guest has written to its state directory, and returns it
// as an authorized_keys line. It returns fs.ErrNotExist if the guest has not written the key yet.
func HostKey(state string) (string, error) {
	data, err := readFile(filepath.Join(state, HostKeyFile+".pub"))
	if err != nil {
		return "", err
	}
	key, _, _, _, err := ssh.ParseAuthorizedKey(data)
	if err != nil {
		return "", fmt.Errorf("guest's host key: %w", err)
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	if len(line) > maxKey {
		return "", fmt.Errorf("guest's host key has %d bytes", len(line))
	}
	return line, nil
}

// ReadEnd reads the termination status of a guest that has powered itself off. It returns
// fs.ErrNotExist if the guest has not powered itself off.
func ReadEnd(state string) (*End, error) {
	data, err := readFile(filepath.Join(state, EndFile))
	if err != nil {
		return nil, err
	}
	var end End
	if err := json.Unmarshal(data, &end); err != nil {
		return nil, fmt.Errorf("guest's termination status: %w", err)
	}
	return &end, nil
}

// readFile reads a small regular file that a guest has written. It rejects other file types,
// because the guest controls the directory. The provider may run as root, so a symbolic link could
// expose any file of the host. A named pipe could block the read forever.
func readFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, fmt.Errorf("%s is a link", path)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFile {
		return nil, &fs.PathError{Op: "read", Path: path, Err: errors.New("not a regular file, or too large")}
	}
	return io.ReadAll(io.LimitReader(f, maxFile))
}
