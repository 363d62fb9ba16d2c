package supervisor

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

// A guest that ends on a full volume takes the place of older kept disks. Its own disk is deleted only if
// there are none, and the disk of another guest never is.
func TestEndingAGuestOnAFullVolume(t *testing.T) {
	const size = 64 << 20
	testneed.SmallDisk(t, size, func(t *testing.T, dir string) {
		w := newWorld(t)
		w.dir = dir
		p := w.provider(stopping)
		defer w.close(p)
		data := func(name string) string {
			return filepath.Join(dir, "deployments", "default", name, "guests", name+"-main-0", "data")
		}
		for _, name := range []string{"first", "second", "bystander"} {
			require.NoError(t, apply(t, p, named(name), 1))
			require.NoError(t, os.WriteFile(data(name), make([]byte, 1<<20), 0o600))
		}
		endOnFullVolume := func(name string) {
			for _, guest := range w.processes() { // A running guest could free some space.
				require.NoError(t, guest.end(0))
			}
			filler := filepath.Join(dir, "filler")
			require.ErrorIs(t, os.WriteFile(filler, make([]byte, size), 0o600), syscall.ENOSPC)
			require.NoError(t, p.Keep(t.Context(), named(name).Ref, 1, time.Now().Add(time.Hour)))
			require.NoError(t, os.Remove(filler))
			require.NoFileExists(t, data(name))
			require.FileExists(t, data("bystander"))
		}
		endOnFullVolume("first")
		require.Empty(t, w.files("kept/default"))
		w.keep(p, named("older"), size/2)
		endOnFullVolume("second")
		require.Equal(t, []string{"second"}, w.files("kept/default"))
	})
}
