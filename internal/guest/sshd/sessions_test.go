//go:build linux

package sshd_test

import (
	"bufio"
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%q: %v: %s", cmd.Args, err, out)
	}
	return string(out)
}

// The started helper runs a client and waits for the client's first line of output.
func started(t *testing.T, cmd *exec.Cmd) (line string, stdout io.Closer) {
	t.Helper()
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	if line, err = bufio.NewReader(pipe).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(line), pipe
}

// serveSocket listens on a new Unix socket, and calls serve for each connection. It returns the
// socket's path.
func serveSocket(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "socket") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(listener.Close(), os.RemoveAll(dir)) })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serve(conn)
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestSessionsBehaveAsWithOpenSSH(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, map[string]string{"user-data": `#cloud-config
users: [app]
write_files:
- {path: /etc/environment, content: "# comment\nexport GREETING=\"hello world\"\nPATH=/usr/bin:/bin\n"}
`})
	if _, err := g.Dial(t).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	root, app := g.OpenSSH(t, "root", nil), g.OpenSSH(t, "app", nil)

	t.Run("a background job does not keep a terminal open", func(t *testing.T) {
		cmd := root.Command("ssh", "-tt", "guest")
		cmd.Stdin = strings.NewReader("sleep 1000 &\nsleep 0.1; exit 0\n")
		output(t, cmd)
	})
	t.Run("a killed client hangs up its terminal", func(t *testing.T) {
		cmd := root.Command("ssh", "-tt", "guest", "echo $$; exec sleep 1000")
		pid, _ := started(t, cmd)
		_ = cmd.Process.Kill()
		testwait.Until(t, "the process ends", root.Command("ssh", "guest", "while kill -0 "+pid+"; do sleep 0.01; done").Run)
	})
	t.Run("a closed output ends the command", func(t *testing.T) {
		cmd := root.Command("ssh", "guest", "yes")
		_, stdout := started(t, cmd)
		_ = stdout.Close()
		if err := cmd.Wait(); err == nil {
			t.Error("yes succeeded, want SIGPIPE")
		}
	})
	t.Run("environment", func(t *testing.T) {
		out := output(t, app.Command("ssh", "guest", `echo "$GREETING|$SSH_CLIENT|$SSH_CONNECTION|$(command -v infra-guest)" >/dev/stdout`))
		_, port, _ := net.SplitHostPort(g.Address)
		want := `^hello world\|127.0.0.1 \d+ ` + port + `\|127.0.0.1 \d+ 127.0.0.1 ` + port + `\|/run/infra-guest/bin/infra-guest\n$`
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("got %q, want %s", out, want)
		}
	})
	t.Run("a forced command also applies to SFTP and ignores variables", func(t *testing.T) {
		forced := g.OpenSSH(t, "root", func(c *ssh.Certificate) {
			c.CriticalOptions = map[string]string{"force-command": `echo "forced $A $LC_A"`}
		})
		if out := output(t, forced.Command("ssh", "-o", "SetEnv=A=1 LC_A=2", "-s", "guest", "sftp")); out != "forced  2\n" {
			t.Errorf("got %q, want the forced command's output with only LC_A set", out)
		}
	})
	t.Run("agent forwarding", func(t *testing.T) {
		keys := agent.NewKeyring()
		if err := keys.Add(agent.AddedKey{PrivateKey: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), Comment: "forwarded"}); err != nil {
			t.Fatal(err)
		}
		socket := serveSocket(t, func(conn net.Conn) { _ = agent.ServeAgent(keys, conn) })
		forward := func(client *testguest.OpenSSH, command string) string {
			cmd := client.Command("ssh", "-A", "guest", command)
			cmd.Env = append(cmd.Env, "SSH_AUTH_SOCK="+socket)
			return output(t, cmd)
		}
		if out := forward(app, "ssh-add -l"); !strings.Contains(out, "forwarded") {
			t.Errorf("ssh-add printed %q, want the forwarded key", out)
		}
		denied := g.OpenSSH(t, "root", func(c *ssh.Certificate) { c.Extensions = nil })
		if out := forward(denied, "echo ${SSH_AUTH_SOCK-none}"); out != "none\n" {
			t.Errorf("without the permission: got %q, want no SSH_AUTH_SOCK", out)
		}
	})
	t.Run("socket forwarding", func(t *testing.T) {
		socket := serveSocket(t, func(conn net.Conn) { _, _ = io.WriteString(conn, "from the client\n") })
		// SSH forwards a connection from the socket named "local" to a socket in the guest. From
		// there, it forwards the connection back to the test's socket.
		local := filepath.Join(filepath.Dir(socket), "local")
		started(t, app.Command("ssh", "-o", "ExitOnForwardFailure=yes", "-R", "/home/app/s:"+socket, "-L", local+":/home/app/s",
			"-L", local+"2:/run/infra-guest/control.sock", "-tt", "guest", "echo ready; exec sleep 1000"))
		if got := exchange(t, local, ""); got != "from the client\n" {
			t.Errorf("got %q, want the reply of the client's socket", got)
		}
		// An ordinary user of the guest must not be able to connect to root's socket. This does not
		// apply if the guest was started without root privileges, because all its users then share
		// one user ID.
		if got := exchange(t, local+"2", `{"command":"status"}`); (got == "") != (os.Geteuid() == 0) {
			t.Errorf("root's socket answered a user with %q", got)
		}
	})
}

// exchange sends a request to a Unix socket and returns the response.
func exchange(t *testing.T, path, request string) string {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()                   //nolint:errcheck // everything was read
	_, _ = io.WriteString(conn, request) // a refused connection yields no response
	response, _ := io.ReadAll(conn)
	return string(response)
}
