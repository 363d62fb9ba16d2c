//go:build linux

package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// An installed package is not installed again, unless a version is specified. If the guest's
// programs are read-only, the installation fails with an error that explains the cause.
func testPackages(t *testing.T, table *process.Table) {
	dir := t.TempDir()
	program := filepath.Join(dir, "manager")
	if err := writeProgram(program, []byte("#!/bin/sh\n[ \"$1\" = has ] && exec test \"$2\" = bash\necho \"$@\"\n[ \"$1\" != upgrade ]\n")); err != nil {
		t.Fatal(err)
	}
	m := &manager{
		program: "manager", installed: []string{program, "has"}, repair: []string{program, "repair"}, update: []string{program, "update"},
		upgrade: []string{program, "upgrade"}, install: []string{program, "install"}, version: "=",
	}
	for name, c := range map[string]struct {
		wanted          userdata.Packages
		again, readOnly bool
		log, err        string
	}{
		"already installed": {wanted: userdata.Packages{Install: []userdata.Package{{Name: "bash"}}}},
		"missing":           {wanted: userdata.Packages{Install: []userdata.Package{{Name: "bash"}, {Name: "nginx"}}}, log: "update\ninstall nginx\n"},
		"version":           {wanted: userdata.Packages{Install: []userdata.Package{{Name: "bash", Version: "5"}}}, log: "update\ninstall bash=5\n"},
		"retry":             {wanted: userdata.Packages{Update: true}, again: true, log: "repair\nupdate\n"},
		"fails":             {wanted: userdata.Packages{Upgrade: true, Install: []userdata.Package{{Name: "x"}}}, log: "update\nupgrade\ninstall x\n", err: "upgrade failed with exit code 1"},
		"read-only":         {wanted: userdata.Packages{Install: []userdata.Package{{Name: "nginx"}}}, readOnly: true, err: "cannot install nginx: this guest uses its host's programs"},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			s := &Setup{Processes: table, Log: &log, Env: os.Environ()}
			err := s.installWith(t.Context(), m, c.wanted, c.again, c.readOnly)
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error = %v, want %q", err, c.err)
			}
			if log.String() != c.log {
				t.Errorf("log = %q, want %q", log.String(), c.log)
			}
		})
	}
}
