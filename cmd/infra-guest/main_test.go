//go:build linux

package main

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

// maxSize is the maximum size of the program in bytes. The size matters because the program is
// copied into every guest.
const maxSize = 15 << 20

// TestProgram checks that the program is small and statically linked, so that it runs in any image.
func TestProgram(t *testing.T) {
	t.Parallel()
	testbinary.DependOn(t, ".")
	path := filepath.Join(t.TempDir(), "infra-guest")
	build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", path, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	info, err := os.Stat(path)
	if err != nil || info.Size() > maxSize {
		t.Errorf("size = %d, %v, want at most %d", info.Size(), err, maxSize)
	}
	program, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range program.Progs {
		if part.Type == elf.PT_INTERP {
			t.Error("the program is linked dynamically")
		}
	}
	if err := program.Close(); err != nil {
		t.Error(err)
	}
}
