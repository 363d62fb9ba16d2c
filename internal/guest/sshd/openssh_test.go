//go:build linux

package sshd_test

import (
	"bytes"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/creack/pty"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}

// OpenSSH's client can run a command with the expected streams, environment and exit code.
func TestExec(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	client := g.OpenSSH(t, "root", nil)
	for name, c := range map[string]struct {
		args          []string
		in, out, errs string
		code          int
	}{
		"streams":            {args: []string{"guest", "cat; echo no >&2; exit 7"}, in: "hello", out: "hello", errs: "no\n", code: 7},
		"user and directory": {args: []string{"guest", "id -u; pwd; echo $HOME; hostname"}, out: "0\n/root\n/root\nbox\n"},
		"environment":        {args: []string{"-o", "SetEnv=ANSWER=42", "guest", "echo $ANSWER"}, out: "42\n"},
		"quotes":             {args: []string{"guest", `printf '%s|' "a b" 'c$d'`}, out: "a b|c$d|"},
		"signal":             {args: []string{"guest", "kill -9 $$"}, code: 255},
		"no terminal":        {args: []string{"guest", "tty"}, out: "not a tty\n", code: 1},
		"agent":              {args: []string{"guest", "infra-guest status"}, out: `{"phase":"Unconfigured"}` + "\n"},
		"login shell":        {args: []string{"guest"}, in: "shopt -q login_shell && command -v poweroff; exit 3\n", out: "/run/infra-guest/bin/poweroff\n", code: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := client.Command("ssh", c.args...)
			var out, errs bytes.Buffer
			cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.in), &out, &errs
			err := cmd.Run()
			var exit *exec.ExitError
			if err != nil && !errors.As(err, &exit) {
				t.Fatal(err)
			}
			if out.String() != c.out || errs.String() != c.errs || cmd.ProcessState.ExitCode() != c.code {
				t.Errorf("got exit code %d, stdout %q and stderr %q, want %d, %q and %q", cmd.ProcessState.ExitCode(), out.String(), errs.String(), c.code, c.out, c.errs)
			}
		})
	}
}

// The guest's terminal has the same modes as the client's terminal, and is resized with it. The
// session ends when the shell exits, even if background processes remain.
func TestTerminal(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	inside := g.OpenSSH(t, "root", nil).Command("ssh", "guest")
	cmd := exec.Command("sh", slices.Concat([]string{"-c", `stty erase ^H iutf8; exec "$0" "$@"`}, inside.Args)...)
	cmd.Env = slices.Concat(inside.Env, []string{"TERM=xterm"})
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 30, Cols: 100})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	var screen testbinary.Buffer
	read := make(chan struct{})
	go func() {
		defer close(read)
		buffer := make([]byte, 4096)
		for {
			n, err := terminal.Read(buffer)
			_, _ = screen.Write(buffer[:n])
			if err != nil {
				return
			}
		}
	}()
	typeLine := func(line, want string) {
		t.Helper()
		if _, err := terminal.WriteString(line + "\n"); err != nil {
			t.Fatal(err)
		}
		testwait.Until(t, "terminal", func() error {
			if !strings.Contains(screen.String(), want) {
				return errors.New(screen.String())
			}
			return nil
		})
	}
	typeLine("stty -a; stty size; echo $TERM-$((1+1))", "-2")
	if !strings.Contains(screen.String(), "\niutf8") || !strings.Contains(screen.String(), "erase = ^H") {
		t.Errorf("screen = %q, want the modes iutf8 and erase = ^H", screen.String())
	}
	if !strings.Contains(screen.String(), "30 100") {
		t.Errorf("screen = %q, want the size 30 100", screen.String())
	}
	if err := pty.Setsize(terminal, &pty.Winsize{Rows: 40, Cols: 120}); err != nil {
		t.Fatal(err)
	}
	typeLine("until stty size | grep '40 120'; do sleep 0.01; done; echo resized-$((1+1))", "resized-2")
	typeLine("cat", "cat")
	typeLine("it-echoes", "it-echoes\r\nit-echoes")
	typeLine("\x03", "^C") // wait for the interrupt, because it discards pending input
	typeLine("echo interrupted-$((1+1))", "interrupted-2")
	if _, err := terminal.WriteString("nohup sleep 1000 >/dev/null & exit 5\n"); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	<-read
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 5 {
		t.Errorf("the shell ended with %v, want exit code 5: %q", err, screen.String())
	}
}

// A certificate with the wrong principal, validity period, type or user is rejected. A valid
// certificate grants only the permissions that it lists.
func TestCertificates(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	for name, c := range map[string]struct {
		change  func(*ssh.Certificate)
		user    string
		command []string
		code    int
	}{
		"valid":                {command: []string{"guest", "true"}},
		"another principal":    {change: func(c *ssh.Certificate) { c.ValidPrincipals = []string{"root"} }, command: []string{"guest", "true"}, code: 255},
		"no principal":         {change: func(c *ssh.Certificate) { c.ValidPrincipals = nil }, command: []string{"guest", "true"}, code: 255},
		"expired":              {change: func(c *ssh.Certificate) { c.ValidBefore = c.ValidAfter + 1 }, command: []string{"guest", "true"}, code: 255},
		"not yet valid":        {change: func(c *ssh.Certificate) { c.ValidAfter = c.ValidBefore - 1 }, command: []string{"guest", "true"}, code: 255},
		"host certificate":     {change: func(c *ssh.Certificate) { c.CertType = ssh.HostCert }, command: []string{"guest", "true"}, code: 255},
		"unknown option":       {change: func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"x": ""} }, command: []string{"guest", "true"}, code: 255},
		"right source address": {change: func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"source-address": "127.0.0.0/8"} }, command: []string{"guest", "true"}},
		"wrong source address": {change: func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"source-address": "192.0.2.1/32"} }, command: []string{"guest", "true"}, code: 255},
		"another user":         {user: "nobody", command: []string{"guest", "true"}, code: 255},
		"no such user":         {user: "somebody", command: []string{"guest", "true"}, code: 255},
		"forced command":       {change: func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"force-command": "exit 9"} }, command: []string{"guest", "true"}, code: 9},
		"no terminal":          {change: func(c *ssh.Certificate) { c.Extensions = nil }, command: []string{"-tt", "guest", "tty"}, code: 255},
		"no forwarding":        {change: func(c *ssh.Certificate) { c.Extensions = nil }, command: []string{"-W", g.Address, "guest"}, code: 255},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := c.user
			if user == "" {
				user = "root"
			}
			cmd := g.OpenSSH(t, user, c.change).Command("ssh", c.command...)
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState == nil {
				t.Fatal(err)
			}
			if code := cmd.ProcessState.ExitCode(); code != c.code {
				t.Errorf("exit code = %d, want %d: %s", code, c.code, out)
			}
		})
	}
}
