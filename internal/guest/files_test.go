package guest_test

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// What a guest leaves for its provider is read as what it should be, or not at all.
func TestFiles(t *testing.T) {
	t.Parallel()
	key := strings.TrimSpace(string(testguest.Line(testguest.NewKey(t))))
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	long := &ssh.Certificate{Key: testguest.NewKey(t).PublicKey(), ValidPrincipals: make([]string, 5000)}
	if err := long.SignCert(rand.Reader, testguest.NewKey(t)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		leave func(path string) error
		fine  bool
	}{
		"a key":        {leave: func(path string) error { return os.WriteFile(path, []byte(key+" root@box\n"), 0o600) }, fine: true},
		"nothing":      {leave: func(string) error { return nil }},
		"a link":       {leave: func(path string) error { return os.Symlink(secret, path) }},
		"a pipe":       {leave: func(path string) error { return syscall.Mkfifo(path, 0o600) }},
		"a directory":  {leave: func(path string) error { return os.Mkdir(path, 0o700) }},
		"another text": {leave: func(path string) error { return os.WriteFile(path, []byte("root:x:0"), 0o600) }},
		"a long one":   {leave: func(path string) error { return os.WriteFile(path, ssh.MarshalAuthorizedKey(long), 0o600) }},
		"far too much": {leave: func(path string) error { return os.WriteFile(path, make([]byte, 1<<20), 0o600) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := t.TempDir()
			if err := c.leave(filepath.Join(state, guest.HostKeyFile+".pub")); err != nil {
				t.Fatal(err)
			}
			got, err := guest.HostKey(state)
			if (err == nil) != c.fine || c.fine && got != key || errors.Is(err, fs.ErrNotExist) != (name == "nothing") {
				t.Errorf("host key %q, %v", got, err)
			}
			if _, err := guest.ReadEnd(state); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("end: %v", err)
			}
		})
	}
}
