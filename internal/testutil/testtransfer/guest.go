// Package testtransfer backs up and restores a real guest of any provider, with a store in memory.
package testtransfer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Guest is a guest with a requester's login.
type Guest struct {
	Client *client.Client
	t      *testing.T
	shell  *ssh.Client
	store  store
}

// Dial logs in as soon as the guest accepts connections.
func Dial(t *testing.T, config client.Config) *Guest {
	t.Helper()
	g := &Guest{t: t}
	testwait.Until(t, "a login", func() (err error) {
		g.Client, err = client.Dial(t.Context(), config)
		return err
	})
	t.Cleanup(func() { _ = g.Client.Close() })
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(config.HostKeys[0]))
	g.must(err)
	g.shell, err = ssh.Dial("tcp", config.Endpoint, &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(config.Signer)}, HostKeyCallback: ssh.FixedHostKey(key),
		ClientVersion: guest.ClientVersionPrefix + "test",
	})
	g.must(err)
	t.Cleanup(func() { _ = g.shell.Close() })
	g.Run(`command -v stat || { mkdir -p /tmp/bin 2>&- || busybox mkdir -p /tmp/bin; busybox --install -s /tmp/bin; }`)
	return g
}

func (g *Guest) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// Run runs a script as root and returns its output. Every command of the script must succeed.
func (g *Guest) Run(script string) string {
	g.t.Helper()
	session, err := g.shell.NewSession()
	g.must(err)
	out, err := session.CombinedOutput("set -e; PATH=$PATH:/tmp/bin\n" + script)
	if err != nil {
		g.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Expect runs a script and compares its output.
func (g *Guest) Expect(script, want string) {
	g.t.Helper()
	if got := g.Run(script); got != want {
		g.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

// Await repeats a script until it prints the wanted text.
func (g *Guest) Await(script, want string) {
	g.t.Helper()
	testwait.Until(g.t, script, func() error {
		if got := g.Run(script); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// Do runs one operation in a new data session. The operation must succeed.
func (g *Guest) Do(operation func(*transfer.Session, context.Context) error) {
	g.t.Helper()
	stream, err := g.Client.Data(g.t.Context())
	g.must(err)
	session := transfer.New(stream)
	defer session.Close() //nolint:errcheck // the operation has ended
	g.must(operation(session, g.t.Context()))
}

// Backup takes a backup that must be consistent.
func (g *Guest) Backup(options transfer.BackupOptions) (result transfer.BackupResult) {
	g.t.Helper()
	options.MaxSize, options.MaxPause = 1<<30, testwait.Timeout
	g.Do(func(s *transfer.Session, ctx context.Context) (err error) {
		result, err = s.Backup(ctx, &g.store, options)
		return err
	})
	if result.Inconsistent != "" {
		g.t.Fatalf("the backup is inconsistent: %s", result.Inconsistent)
	}
	return result
}

// Restore restores a backup.
func (g *Guest) Restore(backup transfer.BackupResult) (result transfer.RestoreResult) {
	g.t.Helper()
	g.Do(func(s *transfer.Session, ctx context.Context) (err error) {
		result, err = s.Restore(ctx, &g.store, transfer.RestoreOptions{Tree: backup.Tree, Paths: backup.Paths})
		return err
	})
	return result
}

// Fence fences the guest without ending its programs, and returns the fence's ID.
func (g *Guest) Fence(paths ...string) (id string) {
	g.t.Helper()
	g.Do(func(s *transfer.Session, ctx context.Context) (err error) {
		id, err = s.Fence(ctx, paths)
		return err
	})
	return id
}

// FenceID returns the ID of the guest's fence, or "" if no fence holds.
func (g *Guest) FenceID() (id string) {
	g.t.Helper()
	g.Do(func(s *transfer.Session, ctx context.Context) (err error) {
		id, err = s.FenceState(ctx)
		return err
	})
	return id
}

// store keeps blobs in memory.
type store struct{ blobs sync.Map }

type blobKey struct {
	kind format.BlobType
	id   format.ID
}

func (s *store) LoadBlob(_ context.Context, kind format.BlobType, id format.ID) ([]byte, error) {
	data, found := s.blobs.Load(blobKey{kind, id})
	if !found {
		return nil, fmt.Errorf("blob %s does not exist", id)
	}
	return data.([]byte), nil
}

func (s *store) BlobSize(kind format.BlobType, id format.ID) (int, bool) {
	data, err := s.LoadBlob(context.Background(), kind, id)
	return len(data), err == nil
}

func (s *store) SaveBlob(_ context.Context, kind format.BlobType, data []byte) (format.ID, error) {
	id := format.Hash(data)
	s.blobs.Store(blobKey{kind, id}, slices.Clone(data))
	return id, nil
}
