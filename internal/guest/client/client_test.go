package client_test

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}

// The life of a guest as its requester sees it: configured once, its result and log
// fetched, and ended from inside.
func TestLife(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	status, err := c.Status(t.Context())
	if err != nil || status.Phase != guest.Unconfigured {
		t.Fatalf("status %+v, %v", status, err)
	}
	configuration := guest.Configuration{
		InstanceID: "i-1", Hostname: "front", UserData: "#!/bin/sh\nhostname\ncat /run/secrets/infra/token | wc -c\nexit 3\n",
		Secrets: map[string][]byte{"token": []byte("0123456789")},
	}
	for range 2 { // the second changes nothing
		if _, err := c.Configure(t.Context(), configuration); err != nil {
			t.Fatal(err)
		}
	}
	status, err = c.Wait(t.Context())
	if err != nil || status.Phase != guest.Failed || status.ExitCode == nil || *status.ExitCode != 3 {
		t.Fatalf("status %+v, %v", status, err)
	}
	var log strings.Builder
	if err := c.Log(t.Context(), &log); err != nil || strings.Count(log.String(), "front\n10\n") != 1 {
		t.Errorf("log %q, %v", log.String(), err)
	}
	if err := c.Acknowledge(t.Context()); err != nil {
		t.Error(err)
	}
}

// Each thing that keeps a requester out is told by an error of its own.
func TestErrors(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = silent.Close() })
	good := client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil)}
	for name, c := range map[string]struct {
		change func(*client.Config)
		want   error
	}{
		"nobody there":         {func(c *client.Config) { c.Endpoint = "127.0.0.1:1" }, client.ErrUnreachable},
		"no ssh there":         {func(c *client.Config) { c.Endpoint = silent.Addr().String() }, context.DeadlineExceeded},
		"another host key":     {func(c *client.Config) { c.HostKeys = []string{line(testguest.NewKey(t))} }, client.ErrHostKey},
		"a key that isn't let": {func(c *client.Config) { c.Signer = testguest.NewKey(t) }, client.ErrLogin},
		"another's certificate": {func(c *client.Config) {
			c.Signer = g.Certify(t, testguest.NewKey(t), func(c *ssh.Certificate) { c.ValidPrincipals = []string{"attempt-2"} })
		}, client.ErrLogin},
		"a certificate from a server whose clock is behind": {func(c *client.Config) {
			c.Signer = g.Certify(t, testguest.NewKey(t), func(c *ssh.Certificate) { c.ValidAfter, c.ValidBefore = 0, c.ValidBefore-3600 })
		}, client.ErrClock},
	} {
		t.Run(name, func(t *testing.T) {
			config := good
			c.change(&config)
			ctx := t.Context()
			if errors.Is(c.want, context.DeadlineExceeded) {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, 50*time.Millisecond)
				defer cancel()
			}
			_, err := client.Dial(ctx, config)
			if !errors.Is(err, c.want) || errors.Is(err, client.ErrClock) != errors.Is(c.want, client.ErrClock) {
				t.Errorf("error %v, want %v", err, c.want)
			}
		})
	}
}

// What the agent refuses is told in its words, and a call that nobody waits for any more
// leaves the connection as it is.
func TestCalls(t *testing.T) {
	t.Parallel()
	c := testguest.Start(t, nil).Dial(t)
	if _, err := c.Configure(t.Context(), guest.Configuration{}); !errors.Is(err, client.ErrRefused) || !strings.Contains(err.Error(), "instanceId") {
		t.Errorf("error %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	waiting := make(chan error)
	go func() {
		_, err := c.Wait(ctx)
		waiting <- err
	}()
	cancel()
	if err := <-waiting; !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	if _, err := c.Status(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "i", UserData: "#!/bin/sh\necho hi"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Log(t.Context(), full{}); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("error %v", err)
	}
}

type full struct{}

func (full) Write([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

func line(key ssh.Signer) string { return string(ssh.MarshalAuthorizedKey(key.PublicKey())) }
