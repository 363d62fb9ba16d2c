// Package testguest starts guests for tests in the same way as the local provider. The test binary
// acts as infra-guest, so no build is required. Call RunAgent first in TestMain.
package testguest

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/command"
)

// names are those by which infra-guest is called.
var names = []string{"infra-guest", "poweroff", "halt", "shutdown", "reboot", "sudo", "su", "runuser", "cloud-init-per"}

// RunAgent is infra-guest, and doesn't return, where the process was called so.
func RunAgent() {
	if slices.Contains(names, filepath.Base(os.Args[0])) {
		os.Exit(command.Run(os.Args, os.Stdin, os.Stdout, os.Stderr))
	}
}

// Program is a path by which the test binary is infra-guest.
func Program(t testing.TB) string {
	t.Helper()
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "infra-guest")
	if err := os.Symlink(binary, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// copyProgram is the test binary for another user, who may not go where it lies.
func copyProgram(t testing.TB, dir string) string {
	t.Helper()
	binary, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "infra-guest")
	syscall.ForkLock.RLock() // a child that holds it open would keep it from being run
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, binary, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}
