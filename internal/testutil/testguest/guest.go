package testguest

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Principal is the SSH certificate principal that this package's guests accept.
const Principal = "attempt-1"

// Guest is a guest on this machine. Its directory and port stay the same across restarts.
type Guest struct {
	Dir, Address string
	Authority    ssh.Signer // signs the certificates that the guest accepts for Principal
	Log          testbinary.Buffer

	program string
	uid     int // the user that starts the guest, or -1 for the test's user
	cmd     *exec.Cmd
	ended   chan struct{}
}

// New prepares a guest without starting it. seed contains additional seed files, and may be nil.
func New(t testing.TB, seed map[string]string) *Guest { return NewAs(t, -1, seed) }

// NewAs prepares a guest that runs as another user. The test must run as root.
func NewAs(t testing.TB, uid int, seed map[string]string) *Guest {
	t.Helper()
	program := Program(t)
	if uid >= 0 {
		testneed.UnprivilegedUserNamespaces(t)
	}
	address, err := testport.Free()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "guest-") //nolint:usetesting // other users cannot enter the parents of t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	g := &Guest{Dir: dir, Address: address, Authority: NewKey(t), program: program, uid: uid}
	t.Cleanup(func() {
		g.saveCoverage(t)
		g.Kill()
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	g.Seed(t, "meta-data", fmt.Sprintf("instance-id: seed\nlocal-hostname: box\npublic-keys:\n- cert-authority,principals=%q %s",
		Principal, ssh.MarshalAuthorizedKey(g.Authority.PublicKey())))
	for name, content := range seed {
		g.Seed(t, name, content)
	}
	if uid >= 0 {
		g.program = copyProgram(t, dir)
		for _, path := range []string{dir, filepath.Join(dir, "seed")} {
			if err := os.Lchown(path, uid, uid); err != nil {
				t.Fatal(err)
			}
		}
	}
	return g
}

// Start prepares a guest and starts it.
func Start(t testing.TB, seed map[string]string) *Guest {
	t.Helper()
	g := New(t, seed)
	g.Start(t)
	return g
}

// Seed writes a file of the seed.
func (g *Guest) Seed(t testing.TB, name, content string) {
	t.Helper()
	path := filepath.Join(g.Dir, "seed", name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Start starts or restarts the guest, and waits until it serves SSH.
func (g *Guest) Start(t testing.TB) {
	t.Helper()
	if err := g.Launch(); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the guest to serve SSH", func() error {
		select {
		case <-g.ended:
			t.Fatalf("guest ended with exit code %d: %s", g.cmd.ProcessState.ExitCode(), g.Log.String())
		default:
		}
		conn, err := net.Dial("tcp", g.Address)
		if err != nil {
			return err
		}
		// The listener of a killed guest can still accept a connection, but sends no SSH banner.
		// Wait for the banner to be sure that the new guest is serving.
		deadlineErr := conn.SetDeadline(time.Now().Add(testwait.Timeout))
		_, err = conn.Read(make([]byte, 1))
		return errors.Join(deadlineErr, err, conn.Close())
	})
}

// Launch starts the guest without waiting for it.
func (g *Guest) Launch() error {
	g.cmd = exec.Command(g.program, "sandbox", "--dir", g.Dir, "--listen", g.Address)
	g.cmd.Stderr = &g.Log
	g.cmd.SysProcAttr = testchild.Attributes()
	if g.uid >= 0 {
		g.cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(g.uid), Gid: uint32(g.uid)}
	}
	if err := g.cmd.Start(); err != nil {
		return err
	}
	g.ended = make(chan struct{})
	go func(cmd *exec.Cmd, ended chan struct{}) {
		_ = cmd.Wait() // callers read the exit code
		close(ended)
	}(g.cmd, g.ended)
	return nil
}

// Stop stops the guest gracefully, as its provider does.
func (g *Guest) Stop() { g.signal(syscall.SIGTERM) }

// Terminate is like Stop, but fails the test if the guest does not exit.
func (g *Guest) Terminate(t testing.TB) {
	t.Helper()
	_ = g.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	g.Wait(t)
}

// Kill kills the guest's supervisor, to simulate a crash of the machine. The guest is expected to
// stop too.
func (g *Guest) Kill() { g.signal(syscall.SIGKILL) }

func (g *Guest) signal(sig syscall.Signal) {
	if g.ended == nil {
		return
	}
	_ = g.cmd.Process.Signal(sig) // it may have ended
	<-g.ended
}

// Wait waits for the guest to exit by itself, and returns its exit code.
func (g *Guest) Wait(t testing.TB) int {
	t.Helper()
	select {
	case <-g.ended:
		return g.cmd.ProcessState.ExitCode()
	case <-time.After(testwait.Timeout):
		t.Fatalf("the guest did not exit: %s", g.Log.String())
		return 0
	}
}

// End returns the exit information that the guest wrote when it powered itself off, or nil if it
// has not powered off.
func (g *Guest) End(t testing.TB) *guest.End {
	t.Helper()
	end, err := guest.ReadEnd(filepath.Join(g.Dir, "state"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return end
}

// HostKey returns the host key that the guest reports to its provider, in authorized_keys format.
func (g *Guest) HostKey(t testing.TB) string {
	t.Helper()
	key, err := guest.HostKey(filepath.Join(g.Dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// Dial logs in as the requester.
func (g *Guest) Dial(t testing.TB) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, NewKey(t), nil)})
	if err != nil {
		t.Fatalf("%v: %s", err, g.Log.String())
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// NewKey generates an SSH key.
func NewKey(t testing.TB) ssh.Signer {
	t.Helper()
	signer, _ := NewKeyPair(t)
	return signer
}

// NewKeyPair generates an SSH key, and also returns the raw private key.
func NewKeyPair(t testing.TB) (ssh.Signer, ed25519.PrivateKey) {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return signer, key
}

// Certify returns a ten-minute certificate for the given key. If change is not nil, it can modify
// the certificate before signing.
func (g *Guest) Certify(t testing.TB, key ssh.Signer, change func(*ssh.Certificate)) ssh.Signer {
	t.Helper()
	c := &ssh.Certificate{
		Key: key.PublicKey(), CertType: ssh.UserCert, KeyId: "test", ValidPrincipals: []string{Principal},
		ValidAfter: uint64(time.Now().Add(-time.Minute).Unix()), ValidBefore: uint64(time.Now().Add(10 * time.Minute).Unix()),
		Permissions: ssh.Permissions{Extensions: map[string]string{"permit-pty": "", "permit-port-forwarding": "", "permit-agent-forwarding": ""}},
	}
	if change != nil {
		change(c)
	}
	// SignCert refuses some of the invalid certificates that tests require. The signature covers
	// everything before its own field, which has four bytes while it is empty.
	c.Nonce, c.SignatureKey = []byte(rand.Text()), g.Authority.PublicKey()
	unsigned := c.Marshal()
	signature, err := g.Authority.Sign(rand.Reader, unsigned[:len(unsigned)-4])
	if err != nil {
		t.Fatal(err)
	}
	c.Signature = signature
	signer, err := ssh.NewCertSigner(c, key)
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

// Line returns a public key in authorized_keys format.
func Line(key ssh.Signer) []byte { return ssh.MarshalAuthorizedKey(key.PublicKey()) }
