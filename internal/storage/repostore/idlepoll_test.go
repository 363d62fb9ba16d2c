package repostore

import "testing"

// With idle polling, an edit reaches the cache even if no event arrives and no client performs a
// consistent read. This also works after the repository is remounted.
func TestIdlePolling(t *testing.T) {
	w := newWorld(t)
	r := w.live("A", func(c *HubConfig) { c.LookRate = 50 })
	shows := func(name string) {
		t.Helper()
		eventually(t, name, func() bool {
			all, err := r.cached()
			return err == nil && all[name] != nil
		})
	}
	eventually(t, "the first resync", func() bool { return r.hub.Ready() == nil })
	r.src.stall()
	w.repo.editExternally(recordKey("one"), widgetRecord("theirs"))
	shows("one")

	again := newMemSource(w.repo)
	r.hub.SetRepo(MountedRepo{Workspace: r.ws, Name: testRepo, Repo: r.repo, Source: again, Default: true, Access: AccessReadWrite})
	again.stall()
	w.repo.editExternally(recordKey("two"), widgetRecord("theirs"))
	shows("two")
}
