//go:build linux

package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

var errCrash = errors.New("crash")

// testCrashes simulates a crash at each point where the journal is saved. Each of the user's
// programs must run exactly once. If the journal reports an interruption, a program may instead not
// run at all. Built-in steps must take effect exactly once.
func testCrashes(t *testing.T, table *process.Table) {
	for crash := 0; ; crash++ {
		dir := t.TempDir()
		runs := filepath.Join(dir, "runs")
		script := func(name string) userdata.Script {
			return userdata.Script{Name: name, Content: fmt.Appendf(nil, "#!/bin/sh\necho %s >>%s\n", name, runs)}
		}
		plan := &userdata.Plan{
			BootCommands: []userdata.Command{{Line: 1, Text: "echo boot >>" + runs}},
			Files:        []userdata.File{{Path: filepath.Join(dir, "file"), Content: []byte("once"), Permissions: 0o600, Append: true}},
			Scripts:      []userdata.Script{script("one"), script("two")},
		}
		var stored []byte
		saves := 0
		s := &Setup{Processes: table, Log: &testbinary.Buffer{}, Env: os.Environ(), Dir: dir}
		s.Save = func(j Journal) error {
			saves++
			if saves == crash { // crash before the journal is stored; the previous iteration covers a crash just after the previous save
				return errCrash
			}
			var err error
			stored, err = json.Marshal(j)
			return err
		}
		err := s.Do(t.Context(), plan, &Journal{})
		for errors.Is(err, errCrash) {
			var journal Journal
			if len(stored) > 0 {
				if err := json.Unmarshal(stored, &journal); err != nil {
					t.Fatal(err)
				}
			}
			err = s.Do(t.Context(), plan, &journal)
		}
		if err != nil {
			t.Fatal(err)
		}
		var journal Journal
		if err := json.Unmarshal(stored, &journal); err != nil {
			t.Fatal(err)
		}
		ran, err := os.ReadFile(runs)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		all := "boot\none\ntwo\n"
		if !strings.HasPrefix(all, string(ran)) || (string(ran) == all && !journal.Interrupted) != (journal.Failure == "") {
			t.Errorf("crash %d: ran %q with journal %+v, want each program at most once, and a failure only after an interruption", crash, ran, journal)
		}
		if file, err := os.ReadFile(filepath.Join(dir, "file")); len(ran) > len("boot\n") && string(file) != "once" {
			t.Errorf("crash %d: file = %q, %v, want the content appended once", crash, file, err)
		}
		if crash > saves {
			return
		}
	}
}
