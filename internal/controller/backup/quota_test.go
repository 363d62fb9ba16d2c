package backup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestEachWorkspaceHasItsOwnQuota(t *testing.T) {
	l := newLocations(t.TempDir(), nil)
	l.quota = 100
	save := func(workspace, infra string, urgent bool) error {
		location, _, err := l.Locate(t.Context(), workspace, nil)
		require.NoError(t, err)
		return location.Save(storage.WithQuota(t.Context(), urgent), infra+"/db/data/00/pack", make([]byte, 80))
	}
	for _, workspace := range []string{"one", "two"} {
		require.NoError(t, save(workspace, "a", false))
		require.ErrorIs(t, save(workspace, "b", false), storage.ErrNoSpace)
		require.NoError(t, save(workspace, "b", true))
		require.ErrorIs(t, save(workspace, "c", true), storage.ErrNoSpace)
	}
	require.NoError(t, save("default", "a", false))
	require.NoError(t, save("default", "b", false))
}

func TestQuotaStopsOnlyNewBackups(t *testing.T) {
	w := newWorld(t)
	w.storage.Backend = storage.Quota(w.files, 100<<10)
	a := w.serve("a", "rows")
	before := w.data("a").Backups
	a.Files[dataPath] = noise(1, 150<<10)
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonStorageUnavailable, "workspace's limit of 100")
	require.Equal(t, before, w.data("a").Backups)
	w.change("a", release)
	require.NotEmpty(t, w.data("a").FinalBackup)
	w.change("a", end)

	// The operator lowers the limit far below the usage.
	w.storage.Backend = storage.Quota(w.files, 1)
	w.restart()
	b := w.rent("b")
	clone := w.rent("clone", from(repositoryName+"@"+w.data("a").FinalBackup), func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "other/db" })
	w.settle()
	w.want("b", restored, v1alpha1.ReasonRestored)
	w.want("clone", restored, v1alpha1.ReasonStorageUnavailable, "workspace's limit")
	require.Equal(t, a.Files, b.Files)
	require.Empty(t, clone.Files, "clones must not fill the storage")

	w.configure("b")
	b.Files[dataPath] = "more rows"
	count := len(w.data("b").Backups)
	w.wait(48 * time.Hour)
	require.Len(t, w.data("b").Backups, count, "no backup expires early to make room")
	require.Equal(t, "2:"+a.Files[dataPath], w.newest())
}
