//go:build linux

package freeze_test

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
)

// A fence must outlive its session and a pause, and the agent must keep answering. The fence must be
// lost when a login writes a file or leaves a process running.
func TestFence(t *testing.T) {
	t.Parallel()
	b := startWriter(t)
	s := b.session()
	s.expect("id", "")
	id := s.fence()
	entries := b.run("find /srv | wc -l")
	s.expect("visits", entries)
	s.expect("pause 1h", "")
	s.expect("resume", "")
	b.run("kill -KILL " + s.call("pid"))
	if status, err := b.Dial(t).Status(t.Context()); err != nil || status.Phase != guest.Running {
		t.Errorf("status = %+v, %v, want Running", status, err)
	}
	s = b.session()
	s.expect("recover", "")
	s.expect("id", id)
	s.expect("visits", entries)
	s.expect("fence", id)

	for _, login := range []string{"echo line >>/srv/log", "sleep 1000 >/dev/null 2>&1 &"} {
		b.run(login)
		s.expect("id", "")
		next := s.fence()
		if next == id {
			t.Errorf("the fence kept its ID after %q", login)
		}
		id = next
		s.expect("id", id)
	}
	if got := b.run(countRunning); got != "0" {
		t.Errorf("%s processes run in the fenced guest, want 0", got)
	}

	s.expect("unfence", "")
	s.expect("id", "")
	b.awaitWrite()
}

// The user data runs a job with signal handlers, and would power the guest off afterwards. Kill must
// run neither a handler nor the next step, and the guest must not be fenced after a restart.
func TestKill(t *testing.T) {
	t.Parallel()
	b := start(t, `#cloud-config
write_files:
- path: /tmp/job
  content: |
    trap 'touch /srv/ran' HUP TERM CONT
    echo $$ >/tmp/pid
    while :; do sleep 1000 & wait; done
runcmd: [[bash, -c, 'set -m; sh /tmp/job & wait']]
power_state: {mode: poweroff}
`)
	b.await("test -s /tmp/pid; echo $?", "0")
	s := b.session()
	s.expect("kill", "error: "+freeze.ErrNotFenced.Error())
	id := s.fence()
	s.expect("kill", "")
	b.await("test -e /proc/$(cat /tmp/pid); echo $?", "1")
	s.expect("kill", "")
	s.expect("id", id)
	if got := b.run("ls /srv"); got != "" {
		t.Errorf("/srv contains %q, want no file from a signal handler", got)
	}
	if status, err := b.Dial(t).Status(t.Context()); err != nil || status.Phase != guest.Running {
		t.Errorf("status = %+v, %v, want Running", status, err)
	}

	b.Terminate(t)
	if end := b.End(t); end != nil {
		t.Fatalf("the guest powered itself off: %+v", end)
	}
	b.Start(t)
	b.login()
	b.session().expect("id", "")
}

// A sandbox plays a host, and runs a second agent in its own PID namespace. That agent's session must
// refuse to fence while it shares the host's mounts. In a container, it must stop only the container.
func TestAFenceSparesTheHost(t *testing.T) {
	t.Parallel()
	b := startWriter(t)
	b.run(`cat >/tmp/inner <<'END'
rm /run/infra-guest/control.sock
infra-guest serve --seed /tmp --state /tmp/state --listen 127.0.0.1:0 >/dev/null 2>&1 &
sleep 1000 >/dev/null 2>&1 &
echo $! >/tmp/sleeper
until infra-guest status >/dev/null 2>&1; do sleep 0.01; done
exec infra-guest data --test
END
echo 'instance-id: inner' >/tmp/meta-data`)
	if got := b.run("echo fence | sh /tmp/inner"); !strings.Contains(got, freeze.ErrNotInGuest.Error()) {
		t.Errorf("fence returned %q, want ErrNotInGuest", got)
	}
	if got := b.run("echo fence | unshare --mount sh /tmp/inner"); strings.HasPrefix(got, "error") {
		t.Fatal(got)
	}
	if b.run(isStopped("/tmp/sleeper")) != "yes" {
		t.Error("the container's process has not stopped")
	}
	b.awaitWrite()
}
