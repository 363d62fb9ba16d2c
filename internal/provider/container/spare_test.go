package container

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

func TestOneSpareFollowsTheNewestGuestIfTheHostHasRoom(t *testing.T) {
	images, free := t.TempDir(), int64(10<<30)
	s := &spares{delay: time.Millisecond, space: func(string) (freespace.Space, error) { return freespace.Space{Total: 100 << 30, Free: free}, nil }}
	sparesAfterGuest := func(name string) []string {
		image, guest := filepath.Join(images, name), t.TempDir()
		spec, err := json.Marshal(machine.Spec{Image: image})
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(image, []byte(name), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(guest, machine.File), spec, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(guest, machine.ContainerDisk), nil, 0o600))
		require.NoError(t, s.replace(t.Context(), guest))
		paths, err := filepath.Glob(machine.Spare(images+"/*") + "*")
		require.NoError(t, err)
		var contents []string
		for _, path := range paths {
			content, err := os.ReadFile(path)
			require.NoError(t, err)
			contents = append(contents, string(content))
		}
		return contents
	}
	require.Equal(t, []string{"debian"}, sparesAfterGuest("debian"))
	require.Equal(t, []string{"ubuntu"}, sparesAfterGuest("ubuntu"))
	free = spareMargin
	require.Empty(t, sparesAfterGuest("debian"))
}
