package kubectlinfra

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The user has no kubectl. Errors and help must suggest kubectl-infra, but a manifest must keep its text.
func TestHintsWithoutKubectl(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("KUBECTL_PATH", "")
	run := func(args ...string) string {
		var out strings.Builder
		Run(t.Context(), args, Streams{Out: &out, Err: &out, WithoutKubectl: KubectlIsMissing()})
		return out.String()
	}
	require.Contains(t, run("delete"), "`kubectl-infra list`")
	require.NotContains(t, run("delete", "--help"), "kubectl infra")
	script := filepath.Join(dir, "kubectl")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho kubectl infra\n"), 0o600))
	require.Contains(t, run("create", "web", "--dry-run", "-o", "json", "--user-data", script), "echo kubectl infra")

	t.Setenv("KUBECTL_PATH", script)
	require.Contains(t, run("delete"), "`kubectl infra list`")
}
