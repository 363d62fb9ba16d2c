package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A file fills the storage, in a later backup or in the first one. Each failed attempt must give its
// space back, and backups must continue after the file is deleted.
func TestFullStorageIsPruned(t *testing.T) {
	for _, first := range []bool{false, true} {
		w := newWorld(t)
		if first {
			w.rent("a", adopt("a"))
			w.configure("a")
		} else {
			w.serve("a", "rows")
		}
		full := func() bool {
			used := 0
			for _, content := range w.files.Files() {
				used += len(content)
			}
			return used > 100<<10
		}
		w.files.SetFault(func(op teststorage.Op, name string) error {
			if op == teststorage.OpSave && strings.Contains(name, "/data/") && full() {
				return storage.ErrNoSpace
			}
			return nil
		})
		w.guests["a"].Files[dataPath] = noise(1, 200<<10)
		for _, delay := range []time.Duration{time.Hour, time.Minute} {
			w.wait(delay)
			w.want("a", backedUp, v1alpha1.ReasonStorageUnavailable, "no space")
			require.False(t, full())
		}
		w.guests["a"].Files[dataPath] = "small"
		w.wait(time.Minute)
		w.want("a", backedUp, v1alpha1.ReasonBackedUp)
		w.equal("the newest backup", w.newest(), "1:small")
	}
}

// The next backup must repair an empty index file and report an empty key file, without waiting for the daily check.
func TestEmptyFileIsNoticedByTheNextBackup(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	index, key := repositoryName+"/index/"+strings.Repeat("0", 64), repositoryName+"/keys/"+strings.Repeat("0", 64)
	require.NoError(t, w.files.Save(t.Context(), index, nil))
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
	require.NotContains(t, w.files.Files(), index)

	require.NoError(t, w.files.Save(t.Context(), key, nil))
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonRepositoryDamaged, "keys/0000")
}
