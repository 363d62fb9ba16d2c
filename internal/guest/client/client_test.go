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

// A requester can configure a guest, fetch the result and the log, and acknowledge them. The
// configuration is applied only once.
func TestConfigureAndFetchResult(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	status, err := c.Status(t.Context())
	if err != nil || status.Phase != guest.Unconfigured {
		t.Fatalf("Status() = %+v, %v, want Unconfigured", status, err)
	}
	configuration := guest.Configuration{
		InstanceID: "i-1", Hostname: "front", UserData: "#!/bin/sh\nhostname\ncat /run/secrets/infra/token | wc -c\nexit 3\n",
		Secrets: map[string][]byte{"token": []byte("0123456789")},
	}
	for range 2 { // the second call has no effect
		if _, err := c.Configure(t.Context(), configuration); err != nil {
			t.Fatal(err)
		}
	}
	status, err = c.Wait(t.Context())
	if err != nil || status.Phase != guest.Failed || status.ExitCode == nil || *status.ExitCode != 3 {
		t.Fatalf("Wait() = %+v, %v, want Failed with exit code 3", status, err)
	}
	var log strings.Builder
	if err := c.Log(t.Context(), &log); err != nil || strings.Count(log.String(), "front\n10\n") != 1 {
		t.Errorf("log = %q, %v, want the script's output once", log.String(), err)
	}
	if err := c.Acknowledge(t.Context()); err != nil {
		t.Error(err)
	}
}

// Dial returns a distinct error for each reason why a login fails.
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
		"closed port":      {func(c *client.Config) { c.Endpoint = "127.0.0.1:1" }, client.ErrUnreachable},
		"silent server":    {func(c *client.Config) { c.Endpoint = silent.Addr().String() }, context.DeadlineExceeded},
		"another host key": {func(c *client.Config) { c.HostKeys = []string{line(testguest.NewKey(t))} }, client.ErrHostKey},
		"unauthorized key": {func(c *client.Config) { c.Signer = testguest.NewKey(t) }, client.ErrLogin},
		"certificate for another principal": {func(c *client.Config) {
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

// If the agent rejects a request, the call returns the agent's message. The connection stays usable
// after a call is canceled. If the output writer fails, the call returns the writer's error.
func TestCalls(t *testing.T) {
	t.Parallel()
	c := testguest.Start(t, nil).Dial(t)
	if _, err := c.Configure(t.Context(), guest.Configuration{}); !errors.Is(err, client.ErrRefused) || !strings.Contains(err.Error(), "instanceId") {
		t.Errorf("Configure() error = %v, want ErrRefused that mentions instanceId", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	waiting := make(chan error)
	go func() {
		_, err := c.Wait(ctx)
		waiting <- err
	}()
	cancel()
	if err := <-waiting; !errors.Is(err, context.Canceled) {
		t.Errorf("Wait() error = %v, want context.Canceled", err)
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
	if err := c.Log(t.Context(), failingWriter{}); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Log() error = %v, want the writer's error", err)
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

func line(key ssh.Signer) string { return string(ssh.MarshalAuthorizedKey(key.PublicKey())) }
