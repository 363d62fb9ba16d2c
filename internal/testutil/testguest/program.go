// Package testguest starts guests for tests in the same way as the local provider. The test binary
// acts as infra-guest, so no build is required. Call RunAgent first in TestMain.
package testguest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

// Program is like Link, for a test that starts guests. It ends the test if the machine cannot run them.
func Program(t testing.TB) string {
	t.Helper()
	testneed.UserNamespaces(t)
	return Link(t)
}

// Link returns the path of a symbolic link that runs the test binary as infra-guest.
func Link(t testing.TB) string {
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

// copyProgram copies the test binary to dir, because another user may not have access to the
// binary's original directory.
func copyProgram(t testing.TB, dir string) string {
	t.Helper()
	binary, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "infra-guest")
	syscall.ForkLock.RLock() // A forked child that inherits the open file would make exec fail.
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, binary, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}
