package providertest

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// connectTimeout is the timeout for opening a connection within one machine.
const connectTimeout = 3 * time.Second

// RunNetwork checks the network isolation of guests. A guest must be able to reach the "internet"
// addresses and the other guests of its tenant. It must be unable to reach the "closed" addresses
// or another tenant's guests. The caller must run a server at each of the given addresses.
func RunNetwork(t *testing.T, h Harness, internet, closed []string) {
	t.Helper()
	if len(internet) == 0 || len(closed) == 0 {
		t.Fatal("internet or closed is empty, want at least one address in each: see test/node/run.sh")
	}
	s := &suite{t, h}
	p, key := s.Provider(), s.newKey()
	of := func(name, tenant string) *provider.Guest {
		d := s.deployment(func(d *provider.Deployment) {
			d.Name, d.Identity, d.Tenant = name, name, "did:web:"+tenant+".example.com"
			d.Spec.SSHAuthorizedKeys = []string{authorizedKey(key)}
		})
		s.must(s.apply(t.Context(), p, d, 1))
		return &s.running(p, d.Ref, 1)[0]
	}
	guest, peer, other := of("a", "a"), of("peer", "a"), of("b", "b")
	internet = append(slices.Clone(internet), sshAddress(peer))
	if h.OpenEndpoints {
		internet = append(internet, sshAddress(other))
	} else {
		closed = append(closed, sshAddress(other))
	}
	for _, address := range append(internet, closed...) {
		testwait.Until(t, "waiting for "+address+" to accept a connection from the test", func() error {
			return connect((&net.Dialer{Timeout: connectTimeout}).DialContext(t.Context(), "tcp", address))
		})
	}
	c := s.login(guest, key)
	defer c.Close() //nolint:errcheck // the guest may have stopped
	// The network may apply its rules to a guest shortly after the guest starts.
	testwait.Until(t, "waiting for the guest to reach only the allowed addresses", func() error {
		for _, address := range internet {
			if err := s.reach(c, address); err != nil {
				return fmt.Errorf("the guest cannot connect to %s, want the connection to be allowed: %w", address, err)
			}
		}
		for _, address := range closed {
			if s.reach(c, address) == nil {
				return fmt.Errorf("the guest connected to %s, want the connection to be blocked", address)
			}
		}
		return nil
	})
}

func (s *suite) newKey() ssh.Signer {
	s.Helper()
	_, private, err := ed25519.GenerateKey(nil)
	s.must(err)
	key, err := ssh.NewSignerFromKey(private)
	s.must(err)
	return key
}

func authorizedKey(key ssh.Signer) string { return string(ssh.MarshalAuthorizedKey(key.PublicKey())) }

// login logs in to a guest as root.
func (s *suite) login(g *provider.Guest, key ssh.Signer) (c *ssh.Client) {
	s.Helper()
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.SSHHostKeys[0])) //nolint:dogsled // the line contains only the key
	s.must(err)
	// The endpoint may become reachable shortly after the guest starts.
	testwait.Until(s, "waiting for an SSH login as root to succeed", func() (err error) {
		c, err = ssh.Dial("tcp", sshAddress(g), &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.FixedHostKey(hostKey)})
		return err
	})
	return c
}

// sshAddress returns the SSH address of a running guest, which is its first endpoint.
func sshAddress(g *provider.Guest) string {
	return net.JoinHostPort(g.Endpoints[0].Address, fmt.Sprint(g.Endpoints[0].Port))
}

// reach connects to an address from inside a guest. It uses SSH port forwarding, so the connection goes through
// the guest's own network.
func (s *suite) reach(guest *ssh.Client, address string) error {
	ctx, cancel := context.WithTimeout(s.Context(), connectTimeout)
	defer cancel()
	return connect(guest.DialContext(ctx, "tcp", address))
}

func connect(c net.Conn, err error) error {
	if err != nil {
		return err
	}
	return c.Close()
}
