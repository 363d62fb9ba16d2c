package sandbox_test

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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

// Whoever starts it, a guest is a machine of its own: its root may do everything in it,
// and finds nothing of its host but the programs, which stay as they are.
func TestGuest(t *testing.T) {
	t.Parallel()
	users := map[string]int{"as who tests": -1}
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
					t.Errorf("%s: %v: %q", command, err, out)
				}
			}
		})
	}
}

// A guest ends with its supervisor, also where that was killed, and all that runs in it.
func TestEndsWithSupervisor(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	leftover, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = leftover.Close() })
	// A process that nobody started from the supervisor's point of view: the connection ends with it.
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
		t.Error("something still talks")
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

// What lies in a guest's directory lasts, and its provider can read what it needs.
func TestRestart(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	key := g.HostKey(t)
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "echo 1 | tee ~/a /tmp/a /var/tmp/a /srv-a /etc/a").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	g.Stop()
	if err := os.Truncate(filepath.Join(g.Dir, "disk", "etc", "passwd"), 0); err != nil { // as the end of a host can leave it
		t.Fatal(err)
	}
	g.Start(t)
	if g.HostKey(t) != key {
		t.Error("another host key")
	}
	out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "cat ~/a /tmp/a /var/tmp/a /srv-a /etc/a").CombinedOutput()
	if err != nil || string(out) != "1\n1\n1\n1\n1\n" {
		t.Errorf("%q, %v", out, err)
	}
	if _, err := os.Stat(filepath.Join(g.Dir, "home", "a")); err != nil {
		t.Error(err)
	}
}

// A guest that leaves links to its host's directories changes nothing there, nor does its
// next start.
func TestLinksLeadNowhere(t *testing.T) {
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
		t.Errorf("outside: %v, %v", left, err)
	}
	if out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "stat -c %F /home /var/log /etc").CombinedOutput(); err != nil || string(out) != strings.Repeat("directory\n", 3) {
		t.Errorf("in the guest: %v: %s", err, out)
	}
}

// Check says yes where the other tests run, and leaves nothing.
func TestCheck(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(testguest.Program(t), "sandbox", "--check")
	dir := t.TempDir()
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// Where the kernel allows no namespaces, that is said in one line and by an exit code of
// its own, before anything is started.
func TestRefused(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	// In a guest, which is told to have no more namespaces.
	cmd := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "mkdir /x; echo 0 >/proc/sys/user/max_user_namespaces; infra-guest sandbox --dir /x --listen 127.0.0.1:1")
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != sandbox.ExitRefused || strings.Count(string(out), "\n") != 1 {
		t.Errorf("%v: %s", err, out)
	}
}

// BenchmarkLogin is from the start of a new guest to a login.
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
