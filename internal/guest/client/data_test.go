package client_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
)

func configFor(t *testing.T, g *testguest.Guest, agent string) client.Config {
	t.Helper()
	return client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil), Agent: agent}
}

// hideDataCommand is a script that replaces the guest's infra-guest with a program that only prints
// its usage. An earlier release does the same when it receives the data command.
const hideDataCommand = `printf '#!/bin/sh\necho usage >&2; exit 2\n' >/tmp/old; chmod +x /tmp/old
mount --bind /tmp/old /run/infra-guest/bin/infra-guest`

// A guest's agent lacks the data command. The client must upload its own agent once, and must name
// the cause whenever it cannot.
func TestDataUploadsTheAgent(t *testing.T) {
	t.Parallel()
	g, agent := testguest.Start(t, nil), testguest.Program(t)
	shell := testtransfer.Dial(t, configFor(t, g, agent))
	shell.Run(hideDataCommand)
	const fake = "printf '#!/bin/sh\\n%s\\n' \"$script\" >/run/infra-guest/bin/$name; chmod +x /run/infra-guest/bin/$name"
	text := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(text, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ agent, setup, want string }{
		{text + "-missing", "", "install infra-guest next to the controller"},
		{text, "", "is not a Linux program"},
		{agent, "name=uname script='echo vax'; " + fake, "not vax: ask the host's operator to upgrade"},
		{agent, "name=cat script='tail -c +2'; " + fake, "FAILED"}, // the upload loses a byte
	} {
		shell.Run(c.setup)
		_, err := testtransfer.Dial(t, configFor(t, g, c.agent)).Client.Data(t.Context())
		if !errors.Is(err, client.ErrAgentTooOld) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Data returned %v, want ErrAgentTooOld with %q", err, c.want)
		}
		shell.Expect("rm -f /run/infra-guest/bin/uname /run/infra-guest/bin/cat; find /var/lib/infra-guest -path '*/uploaded/*' -type f", "")
	}

	const describe = "stat -c '%n %i %z' /var/lib/infra-guest/uploaded/*/*"
	shell.Run("mkdir -p /root/busy; " + testtransfer.Writer + " >/dev/null 2>&1 &")
	id := shell.CheckPauseAndFence()
	uploaded := shell.Run(describe)
	if got := testtransfer.Dial(t, configFor(t, g, agent)).FenceID(); got != id {
		t.Errorf("a second client found the fence %q, want %q", got, id)
	}
	shell.Expect(describe, uploaded)
	shell.CheckKill()
}

// A data session waits for a request. Canceling its context must end a read, and a command that fails
// must not look like the end of the stream.
func TestDataReportsWhyTheStreamEnded(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := c.Data(ctx)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := io.ReadAll(stream); !errors.Is(err, context.Canceled) {
		t.Errorf("the read returned %v, want context.Canceled", err)
	}

	if stream, err = c.Data(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := transfer.New(stream).FenceState(t.Context()); err != nil {
		t.Fatal(err)
	}
	g.Kill()
	if _, err := io.ReadAll(stream); err == nil {
		t.Error("the read succeeded after the guest had crashed")
	}
}

func TestDataNamesAShutdownOfTheGuest(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	stream, err := g.Dial(t).Data(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := transfer.New(stream).FenceState(t.Context()); err != nil {
		t.Fatal(err)
	}
	g.Stop()
	if _, err := io.ReadAll(stream); err == nil || !strings.Contains(err.Error(), "shutting down") {
		t.Errorf("the read returned %v, want an error that names the shutdown", err)
	}
}
