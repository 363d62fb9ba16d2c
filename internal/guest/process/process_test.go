package process

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// The cases share one test, because a process can have only one Table.
func TestProcesses(t *testing.T) {
	table := NewTable()
	reaping := make(chan struct{})
	go func() {
		table.Run(t.Context())
		close(reaping)
	}()
	t.Cleanup(func() { <-reaping })

	t.Run("exit codes", func(t *testing.T) {
		for script, want := range map[string]int{"exit 0": 0, "exit 7": 7, "kill -TERM $$": 128 + 15} {
			p, _, output := start(t, table, script)
			if code := p.ExitCode(); code != want {
				t.Errorf("%s: exit code = %d, want %d", script, code, want)
			}
			if err := p.Signal(syscall.SIGTERM); !errors.Is(err, os.ErrProcessDone) {
				t.Errorf("%s: Signal() after the exit returned %v, want os.ErrProcessDone", script, err)
			}
			<-output.Ended()
		}
	})
	// A program has exited, but a background process still holds its output pipe open. Flush must
	// still copy all of the program's output.
	t.Run("flush", func(t *testing.T) {
		p, written, output := start(t, table, "sleep 1000 & head -c 60000 /dev/zero | tr '\\0' x")
		p.ExitCode()
		output.Flush()
		if got := written.String(); got != strings.Repeat("x", 60000) {
			t.Errorf("got %d bytes, want 60000", len(got))
		}
		output.Flush() // must also return when there is no new output
		if err := syscall.Kill(-p.Pid, syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		<-output.Ended()
		output.Flush()
	})
	t.Run("SignalAll ends every child", func(t *testing.T) {
		p, _, output := start(t, table, "sleep 1000")
		if err := table.SignalAll(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		<-table.Empty()
		<-p.Ended()
		output.Close()
	})
}

func start(t *testing.T, table *Table, script string) (*Process, *testbinary.Buffer, *Output) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/bin/sh", "-c", script)
	cmd.Stdout, cmd.SysProcAttr = w, &syscall.SysProcAttr{Setsid: true}
	p, err := table.Start(cmd)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	written := &testbinary.Buffer{}
	return p, written, NewOutput(r, written)
}
