// Package testrestic runs the installed restic, which judges backup repositories independently of this project's code.
package testrestic

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

// Repository is a repository that restic can open.
type Repository struct {
	// Location is a directory, or "s3:" and a URL.
	Location string
	Password string
	// Env contains additional variables, such as the keys for S3. Restic inherits no variables.
	Env []string
}

// Export writes files, such as those of a teststorage.Memory, to a temporary directory.
func Export(t testing.TB, files map[string][]byte, password string) Repository {
	t.Helper()
	dir := t.TempDir()
	for name, data := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, data, 0o600))
	}
	return Repository{Location: dir, Password: password}
}

// Try runs restic without a cache, and returns its standard output. The error contains all output.
func (r Repository) Try(ctx context.Context, args ...string) (string, error) {
	path, err := exec.LookPath("restic")
	if err != nil {
		return "", fmt.Errorf("%w; run hack/packages.sh install test", err)
	}
	cmd := exec.CommandContext(ctx, path, append([]string{"--no-cache", "--repo", r.Location}, args...)...)
	cmd.Env = append([]string{"RESTIC_PASSWORD=" + r.Password, "TMPDIR=" + os.TempDir()}, r.Env...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("restic %v: %w\n%s%s", args, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// Run is like Try, but fails the test if restic fails.
func (r Repository) Run(t testing.TB, args ...string) string {
	t.Helper()
	testneed.Programs(t, "restic")
	out, err := r.Try(t.Context(), args...)
	require.NoError(t, err)
	return out
}

// Check verifies the structure and all data. It ignores locks, so it also works after a crash.
// The check is a subtest, so that the rest of the test also runs on a machine without restic.
func (r Repository) Check(t *testing.T) {
	t.Helper()
	if !t.Run("restic check", func(t *testing.T) { r.Run(t, "check", "--read-data", "--no-lock") }) {
		t.FailNow()
	}
}

// Restore restores a snapshot, given by its ID or as "latest", and returns the temporary directory that contains the files.
func (r Repository) Restore(t testing.TB, snapshot string) string {
	t.Helper()
	target := t.TempDir()
	r.Run(t, "restore", snapshot, "--no-lock", "--target", target)
	return target
}
