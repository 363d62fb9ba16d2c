//go:build linux

package freeze_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// writer is user data that never ends. It keeps starting processes that append to /srv/log.
const writer = "#!/bin/sh\necho $$ >/tmp/writer\nwhile :; do sh -c 'echo line >>/srv/log' & sleep 0.01; wait; done\n"

// countRunning is a script that counts the processes of writer that are not stopped.
const countRunning = `cat /proc/[0-9]*/stat 2>/dev/null | awk -v s=$(cat /tmp/writer) '$6 == s && $3 !~ /[TZ]/' | wc -l`

func startWriter(t *testing.T) *box {
	t.Helper()
	b := start(t, writer)
	b.awaitWrite()
	return b
}

// awaitWrite waits until /srv/log grows.
func (b *box) awaitWrite() {
	b.t.Helper()
	const size = "$(cat /srv/log 2>/dev/null | wc -c)"
	b.await(fmt.Sprintf("test %s -gt %s; echo $?", size, b.run("echo "+size)), "0")
}

// The test process is not a data session. It must not be able to stop anything.
func TestOnlyADataSessionStopsProcesses(t *testing.T) {
	t.Parallel()
	if _, err := freeze.FenceID(t.Context(), func() {}); !errors.Is(err, freeze.ErrNotInGuest) {
		t.Errorf("FenceID returned %v, want ErrNotInGuest", err)
	}
}

// One process keeps forking, and the user has stopped another. Each pause must stop all children of
// the first process. The second process must stay stopped afterwards.
func TestPause(t *testing.T) {
	t.Parallel()
	b := startWriter(t)
	b.run("setsid sh -c 'echo $$ >/tmp/suspended; kill -STOP $$' >/dev/null 2>&1 &")
	b.await(isStopped("/tmp/suspended"), "yes")
	s := b.session()
	for range 5 {
		s.expect("pause 1h", "")
		if got := b.run(countRunning); got != "0" {
			t.Fatalf("%s processes run during the pause, want 0", got)
		}
		s.expect("resume", "")
		b.awaitWrite()
	}
	if b.run(isStopped("/tmp/suspended")) != "yes" {
		t.Error("the pause continued a process that the user had stopped")
	}
}

// An interactive shell runs a job in the foreground. The job must still have the terminal after a pause.
func TestPauseKeepsAJobInTheForeground(t *testing.T) {
	t.Parallel()
	b := start(t, "")
	shell, err := b.ssh.NewSession()
	b.must(err)
	var out testbinary.Buffer
	shell.Stdout = &out
	in, err := shell.StdinPipe()
	b.must(err)
	b.must(shell.RequestPty("dumb", 24, 200, nil))
	b.must(shell.Start("exec bash --norc -i"))
	send := func(line, want string) {
		_, err := io.WriteString(in, line+"\n")
		b.must(err)
		testwait.Until(t, want, func() error {
			if !strings.Contains(out.String(), want) {
				return fmt.Errorf("the terminal shows %q", out.String())
			}
			return nil
		})
	}
	send(`sh -c 'echo $((6*7)); read word; echo "read $word"'`, "42")
	s := b.session()
	for range 5 {
		s.expect("pause 1h", "")
		s.expect("resume", "")
	}
	send("hello", "read hello")
	if strings.Contains(out.String(), "Stopped") {
		t.Errorf("the shell noticed the pause: %q", out.String())
	}
}

// A session pauses the guest and never resumes it. The processes must continue in each case.
func TestAPauseAlwaysEnds(t *testing.T) {
	t.Parallel()
	b := startWriter(t)

	t.Log("the session is killed")
	s := b.session()
	pid := s.call("pid")
	s.expect("pause 1h", "")
	b.run("kill -KILL " + pid)
	b.awaitWrite()

	t.Log("the session hangs")
	s = b.session()
	pid = s.call("pid")
	expired := "error: " + freeze.ErrExpired.Error()
	if got := s.call("pause 500ms"); got == "" {
		b.run("kill -STOP " + pid)
		b.awaitWrite()
		b.run("kill -CONT " + pid)
		s.expect("resume", expired)
	} else if !strings.HasSuffix(got, freeze.ErrExpired.Error()) { // a busy machine can reach the limit earlier
		t.Fatal(got)
	}

	t.Log("the session and the watchdog are killed")
	s.expect("pause 1h", "")
	b.run(fmt.Sprintf(`kill -KILL $(cat /proc/[0-9]*/stat 2>/dev/null | awk '$4 == %s {print $1}') %[1]s`, pid))
	b.session().expect("recover", "")
	b.awaitWrite()
}
