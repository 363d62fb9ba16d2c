package machine

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
)

func TestConsoleKeepsItsTailAndPublishesNothingAfterTheAgentStarted(t *testing.T) {
	dir := t.TempDir()
	state := filepath.Join(dir, StateDir)
	if err := os.Mkdir(state, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, ok := BootOutput(dir); ok {
		t.Error("a machine that was never started has a report")
	}
	NewConsole(state).Record(strings.NewReader(strings.Repeat("x", 5*consoleSize) + "panic"))
	if output, ok := BootOutput(dir); !ok || len(output) != bootSize || !strings.HasSuffix(string(output), "xpanic") {
		t.Errorf("BootOutput returned %d bytes and %v, want the last bootSize bytes and true", len(output), ok)
	}

	if err := os.WriteFile(filepath.Join(state, guest.HostKeyFile+".pub"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	NewConsole(state).Record(strings.NewReader("secret"))
	if _, ok := BootOutput(dir); ok || strings.Contains(string(readTail(filepath.Join(state, bootFile), bootSize)), "secret") {
		t.Error("the console is reported after the agent has started")
	}
	if log, err := os.ReadFile(filepath.Join(state, consoleFile)); err != nil || len(log) != consoleSize || !strings.HasSuffix(string(log), "panicsecret") {
		t.Errorf("the log has %d bytes (error %v), want the last consoleSize bytes of both starts", len(log), err)
	}
}

func TestReadTailFollowsNoLink(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, file+".link"); err != nil {
		t.Fatal(err)
	}
	if direct, linked := readTail(file, 2), readTail(file+".link", 2); string(direct) != "xt" || linked != nil {
		t.Errorf("read %q from the file and %q from the link, want xt and nothing", direct, linked)
	}
}

func TestLastLinesAreReportedWhenTheConsoleFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := t.TempDir()
		output, machine := io.Pipe()
		go NewConsole(state).Record(output)
		defer synctest.Wait()
		defer machine.Close() //nolint:errcheck // it cannot fail
		time.Sleep(4*firstReport + time.Second)
		fmt.Fprint(machine, "no root device")
		time.Sleep(firstSilence + saveInterval)
		if got := string(readTail(filepath.Join(state, bootFile), bootSize)); got != "no root device" {
			t.Errorf("the report is %q, want the last line", got)
		}
	})
}
