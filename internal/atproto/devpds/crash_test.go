package devpds

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// crashDir is the environment variable that passes the data directory to the crash test's child
// process.
const crashDir = "DEVPDS_CRASH_DIR"

// runCrashChild is the main function of the child process. It writes records until the process is
// killed, and prints each write that the server has acknowledged.
func runCrashChild() bool {
	dir := os.Getenv(crashDir)
	if dir == "" {
		return false
	}
	s, err := Open(Config{Dir: dir, ListenAddr: "-", PublicURL: "http://pds.test", Accounts: crashAccounts})
	if err != nil {
		fmt.Fprintln(os.Stdout, "error", err)
		return true
	}
	t := &childT{}
	c := (&caller{t: t, h: s.Handler(), base: s.URL()}).login(s.Accounts()[0])
	fmt.Fprintln(os.Stdout, "ready")
	for i := 0; ; i++ {
		rkey := fmt.Sprint("r", i%20)
		r := c.put(rkey, object{"n": time.Now().UnixNano() / 1000})
		rev, _ := r.body["commit"].(object)["rev"].(string)
		fmt.Fprintln(os.Stdout, "put", rkey, r.text("cid"), rev)
	}
}

// childT is a testing.TB for the child process. Its Fatalf method terminates the process.
type childT struct{ testing.TB }

func (*childT) Helper()                  {}
func (*childT) Context() context.Context { return context.Background() }
func (*childT) Fatalf(format string, args ...any) {
	fmt.Fprintf(os.Stdout, "error "+format+"\n", args...)
	os.Exit(1)
}

var crashAccounts = []AccountConfig{{Handle: "alice.test", Password: "a-password"}}

// TestCrash repeatedly kills a server during writes, and then reopens the server's data. Each time,
// all acknowledged writes must be present. The repository and the event stream must also be
// complete.
func TestCrash(t *testing.T) {
	dir := t.TempDir()
	for round := range 4 {
		acked := crashOnce(t, dir, 20+17*round)
		s, err := Open(Config{Dir: dir, ListenAddr: "-", PublicURL: "http://pds.test", Accounts: crashAccounts})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		c := (&caller{t: t, h: s.Handler(), base: s.URL()}).login(s.Accounts()[0])
		snap := s.repository(c.did).Current()
		if snap.Rev < acked.rev {
			t.Errorf("round %d: rev = %s, want at least the acknowledged %s", round, snap.Rev, acked.rev)
		}
		model := map[string]string{}
		for _, rec := range records(snap) {
			model[rec.Path] = rec.CID.String()
		}
		// The child may have been killed after it committed a write but before it printed that
		// write. Compare the records only if the revisions show that this did not happen.
		if snap.Rev == acked.rev {
			for path, id := range acked.records {
				if model[path] != id {
					t.Errorf("round %d: %s is %s, want the acknowledged %s", round, path, model[path], id)
				}
			}
		}
		verifyEvents(t, s, c.did)
		verifyExport(t, c, model)
		c.put("after", object{"round": round}).want(t, 200, "")
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// acked contains the writes that the child acknowledged.
type acked struct {
	rev     string
	records map[string]string
}

// crashOnce runs the child process until it has acknowledged n writes, and then kills it.
func crashOnce(t *testing.T, dir string, n int) acked {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(exe, "-test.run=^$")
	cmd.Env = append(os.Environ(), crashDir+"="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	a := acked{records: map[string]string{}}
	lines := bufio.NewScanner(out)
	killed := false
	for lines.Scan() { // read all output, because every printed write was acknowledged
		f := strings.Fields(lines.Text())
		switch {
		case len(f) == 4 && f[0] == "put":
			a.records[pathOf(collection, f[1])], a.rev = f[2], f[3]
			n--
		case f[0] == "error":
			t.Error(lines.Text())
		}
		if n <= 0 && !killed {
			killed = true
			if err := cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	_ = cmd.Wait() // the error reports that the child was killed
	if !killed {
		t.Fatal("the child exited before it was killed")
	}
	return a
}

// records returns the visible records of a snapshot.
func records(s *repository.Snapshot) []repository.Record {
	var out []repository.Record
	for _, name := range s.Collections() {
		s.List(name, "", true, func(r repository.Record) bool { out = append(out, r); return true })
	}
	return out
}
