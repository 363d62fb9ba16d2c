package guest_test

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// HostKey accepts only a small regular file that contains a valid key.
func TestHostKeyRejectsUnsafeFiles(t *testing.T) {
	t.Parallel()
	key := strings.TrimSpace(string(testguest.Line(testguest.NewKey(t))))
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	long := &ssh.Certificate{Key: testguest.NewKey(t).PublicKey(), ValidPrincipals: slices.Repeat([]string{"p"}, 5000)}
	if err := long.SignCert(rand.Reader, testguest.NewKey(t)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		create func(path string) error
		valid  bool
	}{
		"a key":              {create: func(path string) error { return os.WriteFile(path, []byte(key+" root@box\n"), 0o600) }, valid: true},
		"nothing":            {create: func(string) error { return nil }},
		"a link":             {create: func(path string) error { return os.Symlink(secret, path) }},
		"a pipe":             {create: func(path string) error { return syscall.Mkfifo(path, 0o600) }},
		"a directory":        {create: func(path string) error { return os.Mkdir(path, 0o700) }},
		"not a key":          {create: func(path string) error { return os.WriteFile(path, []byte("root:x:0"), 0o600) }},
		"a long certificate": {create: func(path string) error { return os.WriteFile(path, ssh.MarshalAuthorizedKey(long), 0o600) }},
		"an oversized file":  {create: func(path string) error { return os.WriteFile(path, make([]byte, 1<<20), 0o600) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := t.TempDir()
			if err := c.create(filepath.Join(state, guest.HostKeyFile+".pub")); err != nil {
				t.Fatal(err)
			}
			got, err := guest.HostKey(state)
			if (err == nil) != c.valid || c.valid && got != key || errors.Is(err, fs.ErrNotExist) != (name == "nothing") {
				t.Errorf("HostKey() = %q, %v, want success=%t", got, err, c.valid)
			}
			if _, err := guest.ReadEnd(state); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("ReadEnd() error = %v, want fs.ErrNotExist", err)
			}
		})
	}
}
