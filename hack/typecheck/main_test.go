package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestErrorsOfAnotherPlatformAreFound(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS(".", fstest.MapFS{
		"go.mod":       {Data: []byte("module example.com/m")},
		"main.go":      {Data: []byte(`package main; import "example.com/m/lib"; func main() { lib.Stop() }`)},
		"lib/lib.go":   {Data: []byte(`package lib; import "syscall"; func Stop() { _ = syscall.Kill }`)},
		"main_test.go": {Data: []byte("//go:build e2e\n\npackage main; var _ = undeclared")},
	}))
	t.Setenv("GOOS", "linux")
	require.NoError(t, check([]string{"."}, "", true))
	require.ErrorContains(t, check([]string{"."}, "e2e", true), "undeclared")
	t.Setenv("GOOS", "windows")
	require.ErrorContains(t, check([]string{"."}, "", false), "syscall.Kill")
}
