//go:build linux

package freeze_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "data" && os.Args[2] == "--test" {
		serveCalls()
		return
	}
	testguest.RunAgent()
	os.Exit(m.Run())
}

// serveCalls runs inside a sandbox as a data session. It reads the name of one function from each
// line of its input, and prints the function's result.
func serveCalls() {
	ctx := context.Background()
	var resume func() error
	var visits int
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		name, argument, _ := strings.Cut(lines.Text(), " ")
		var result string
		var err error
		switch name {
		case "pid":
			result = fmt.Sprint(os.Getpid())
		case "pause":
			limit, _ := time.ParseDuration(argument)
			resume, err = freeze.Pause(ctx, limit)
		case "resume":
			err = resume()
		case "recover":
			err = freeze.Recover(ctx)
		case "fence":
			result, err = freeze.Fence(ctx, []string{"/srv"}, func() { visits++ })
		case "id":
			result, err = freeze.FenceID(ctx, func() { visits++ })
		case "visits":
			result, visits = fmt.Sprint(visits), 0
		case "unfence":
			err = freeze.Unfence(ctx)
		case "kill":
			err = freeze.Kill(ctx)
		}
		if err != nil {
			result = "error: " + strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		fmt.Println(result)
	}
}

// box is a sandbox with a login as root.
type box struct {
	*testguest.Guest
	t   *testing.T
	ssh *ssh.Client
}

// start starts a sandbox with the given user data.
func start(t *testing.T, userData string) *box {
	t.Helper()
	b := &box{Guest: testguest.Start(t, nil), t: t}
	b.login()
	b.run("mkdir -p /srv")
	if _, err := b.Dial(t).Configure(t.Context(), guest.Configuration{InstanceID: "one", UserData: userData}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *box) login() {
	b.t.Helper()
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(b.HostKey(b.t)))
	b.must(err)
	c, err := ssh.Dial("tcp", b.Address, &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(b.Certify(b.t, testguest.NewKey(b.t), nil))}, HostKeyCallback: ssh.FixedHostKey(key),
	})
	b.must(err)
	b.t.Cleanup(func() { _ = c.Close() })
	b.ssh = c
}

func (b *box) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// run runs a script and returns its output.
func (b *box) run(script string) string {
	b.t.Helper()
	s, err := b.ssh.NewSession()
	b.must(err)
	out, err := s.CombinedOutput(script)
	if err != nil {
		b.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// await runs a script until it prints the wanted text.
func (b *box) await(script, want string) {
	b.t.Helper()
	testwait.Until(b.t, script, func() error {
		if got := b.run(script); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// isStopped returns a script that prints whether the process with the PID in a file is stopped.
func isStopped(pidFile string) string {
	return "if grep -qs '^State:.T' /proc/$(cat " + pidFile + " 2>/dev/null)/status; then echo yes; else echo no; fi"
}

// session is a process that runs serveCalls.
type session struct {
	b   *box
	in  io.Writer
	out *bufio.Reader
}

func (b *box) session() *session {
	b.t.Helper()
	s, err := b.ssh.NewSession()
	b.must(err)
	in, err := s.StdinPipe()
	b.must(err)
	out, err := s.StdoutPipe()
	b.must(err)
	b.must(s.Start("exec infra-guest data --test"))
	return &session{b: b, in: in, out: bufio.NewReader(out)}
}

func (s *session) call(line string) string {
	s.b.t.Helper()
	_, err := fmt.Fprintln(s.in, line)
	s.b.must(err)
	result, err := s.out.ReadString('\n')
	s.b.must(err)
	return strings.TrimSpace(result)
}

func (s *session) expect(line, want string) {
	s.b.t.Helper()
	if got := s.call(line); got != want {
		s.b.t.Fatalf("%s returned %q, want %q", line, got, want)
	}
}

// fence returns the ID of a fence that must succeed.
func (s *session) fence() string {
	s.b.t.Helper()
	id := s.call("fence")
	if id == "" || strings.HasPrefix(id, "error") {
		s.b.t.Fatalf("fence returned %q, want an ID", id)
	}
	return id
}
