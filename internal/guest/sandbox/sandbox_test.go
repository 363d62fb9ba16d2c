//go:build linux

package sandbox_test

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/sandbox"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}

const nobody = 65534

// A guest is isolated regardless of which user starts it. The guest's root user can write the
// guest's files. The guest can read the host's programs, but cannot change them. It cannot see any
// other file of the host.
func TestGuest(t *testing.T) {
	t.Parallel()
	users := map[string]int{"as the current user": -1}
	if os.Geteuid() == 0 {
		users["as an ordinary user"] = nobody
	}
	for name, uid := range users {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := testguest.NewAs(t, uid, nil)
			outside := filepath.Join(filepath.Dir(g.Dir), "host-"+filepath.Base(g.Dir))
			if err := os.WriteFile(outside, nil, 0o666); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.Remove(outside) })
			g.Start(t)
			for command, want := range map[string]string{
				"id -u; id -g; hostname; pwd":                                                 "0\n0\nbox\n/root\n",
				"test -e " + outside + " || echo hidden":                                      "hidden\n",
				"ls -A /home /root; test -e /etc/shadow || echo hidden":                       "/home:\n\n/root:\nhidden\n",
				"test -w /usr || test -w /bin/sh || test -w /etc/ssl/certs || echo read-only": "read-only\n",
				"test -w /proc/sys/kernel/core_pattern || echo not ours":                      "not ours\n",
				"head -c 11 /proc/1/cmdline":                                                  "infra-guest",
				"echo x > /tmp/a && cp /tmp/a /var/tmp/b && cat /var/tmp/b":                   "x\n",
				"head -c 3 /dev/zero | wc -c; echo >/dev/null; ls /dev/pts":                   "3\nptmx\n",
				"getent hosts localhost >/dev/null && echo found":                             "found\n",
				"env | cut -d= -f1 | grep -v '^SSH_\\|^_$\\|SHLVL' | sort | xargs":            "HOME LOGNAME PATH PWD SHELL USER\n",
			} {
				cmd := g.OpenSSH(t, "root", nil).Command("ssh", "guest", command)
				if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
					t.Errorf("%s: got %q, %v, want %q", command, out, err, want)
				}
			}
		})
	}
}

// Killing the supervisor terminates the guest and all of its processes.
func TestEndsWithSupervisor(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	leftover, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = leftover.Close() })
	// Start a detached process that holds a connection open. The connection closes when the process
	// exits.
	address := leftover.Addr().(*net.TCPAddr)
	script := "nohup setsid bash -c 'exec 3<>/dev/tcp/127.0.0.1/" + port(address) + "; sleep 1000' >/dev/null 2>&1 </dev/null &"
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	conn, err := leftover.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	g.Kill()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("the read succeeded, want the connection closed because the process was killed")
	}
	testwait.Until(t, "port is free", func() error {
		l, err := net.Listen("tcp", g.Address)
		if err != nil {
			return err
		}
		return l.Close()
	})
}

func port(a *net.TCPAddr) string {
	_, port, _ := net.SplitHostPort(a.String())
	return port
}

// A guest's files and host key survive a restart, and its provider can read its home directory.
func TestRestart(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	key := g.HostKey(t)
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "echo 1 | tee ~/a /tmp/a /var/tmp/a /srv-a /etc/a").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	g.Stop()
	if err := os.Truncate(filepath.Join(g.Dir, "disk", "etc", "passwd"), 0); err != nil { // simulates a power failure of the host
		t.Fatal(err)
	}
	g.Start(t)
	if g.HostKey(t) != key {
		t.Error("the host key changed after a restart")
	}
	out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "cat ~/a /tmp/a /var/tmp/a /srv-a /etc/a").CombinedOutput()
	if err != nil || string(out) != "1\n1\n1\n1\n1\n" {
		t.Errorf("output = %q, %v, want the contents of all five files", out, err)
	}
	if _, err := os.Stat(filepath.Join(g.Dir, "home", "a")); err != nil {
		t.Error(err)
	}
}

// A guest creates symbolic links that point to directories of the host. Restarting the guest must
// not modify those directories.
func TestLinksDoNotEscape(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	outside := filepath.Join(g.Dir, "outside")
	if err := os.Mkdir(outside, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(outside, 0o777); err != nil {
		t.Fatal(err)
	}
	leave := "cd /; rm -r home var/log; ln -s " + outside + " home; ln -s " + outside + "/log var/log; mv etc old; ln -s " + outside + " etc; ls -d /home"
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", leave).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	g.Stop()
	g.Start(t)
	if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
		t.Errorf("the host directory contains %v (error %v), want it empty", left, err)
	}
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "stat -c %F /home /var/log /etc").CombinedOutput(); err != nil || string(out) != strings.Repeat("directory\n", 3) {
		t.Errorf("stat returned %v and %q, want three directories", err, out)
	}
}

// On a host that supports sandboxes, `sandbox --check` succeeds and leaves no files behind.
func TestCheck(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(testguest.Program(t), "sandbox", "--check")
	dir := t.TempDir()
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory contains %v (error %v), want it empty", left, err)
	}
}

// If the kernel does not allow namespaces, the command prints one line and exits with ExitRefused.
func TestRefused(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	// Run the command inside a guest whose limit of user namespaces is set to 0.
	cmd := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "mkdir /x; echo 0 >/proc/sys/user/max_user_namespaces; infra-guest sandbox --dir /x --listen 127.0.0.1:1")
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != sandbox.ExitRefused || strings.Count(string(out), "\n") != 1 {
		t.Errorf("got %v and %q, want ExitRefused and one line of output", err, out)
	}
	if !strings.Contains(string(out), "sysctl -w user.max_user_namespaces=") || strings.Contains(string(out), "no space") {
		t.Errorf("got %q, want the remedy, and nothing about a full disk", out)
	}
}

// BenchmarkLogin measures the time from starting a new guest to logging in.
func BenchmarkLogin(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		g := testguest.New(b, nil)
		b.StartTimer()
		g.Start(b)
		c := g.Dial(b)
		b.StopTimer()
		if err := c.Close(); err != nil {
			b.Error(err)
		}
		g.Kill()
		b.StartTimer()
	}
}

// Right after the start, the sandbox's first process has no signal handler yet. The test stops the
// guest after a range of short delays, so that some signals arrive during that time.
func TestStopDuringTheStart(t *testing.T) {
	t.Parallel()
	g := testguest.New(t, nil)
	for delay := time.Duration(0); delay < 20*time.Millisecond; delay += time.Millisecond / 2 {
		if err := g.Launch(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(delay)
		g.Terminate(t)
	}
}
