//go:build linux

package transfer

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// The runner of 05b7d33f has written this file, and the deploy was then interrupted.
func TestStoredReplacementIsRecognized(t *testing.T) {
	s := &Store{}
	s.Root = t.TempDir()
	file := s.Path("/srv/compose/.state/runner/replaced.json")
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte(`{"digests":{"d4a164ff602f0209":"new"},"backups":["first","second"]}`), 0o600))

	last := s.Replaced()
	require.True(t, last.Is([]project.Replacement{{Target: project.Target{Volume: "compose_db"}, Digest: "new"}}), "a repeated deploy would discard the data again")
	require.Equal(t, []string{"first", "second"}, last.Backups)
}
