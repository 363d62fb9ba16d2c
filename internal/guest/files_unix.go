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

// maxFile is how large a file may be that a guest leaves for its provider.
const maxFile = 64 << 10

// maxKey is how long its host key may be: a certificate could be far longer than the status
// of a deployment takes.
const maxKey = 4 << 10

// HostKey reads the public host key that a guest has shown in its state directory, as a
// line of authorized_keys. The error is fs.ErrNotExist until it has.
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

// ReadEnd reads how a guest ended that powered itself off. The error is fs.ErrNotExist
// where it didn't.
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

// readFile reads what a guest has written. The directory is the guest's, and the provider
// may be root: a link in there could lead to any file of the host, a pipe nowhere.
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
