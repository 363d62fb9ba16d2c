package repostore

import (
	"context"
	"fmt"

	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// ExpectedRepo is a repository that an AtprotoRepo names and that can't be mounted
// yet. Its objects are in the views, and nobody brings them up: a consistent read
// must not answer them as if they were new (I7).
type ExpectedRepo struct {
	// Workspace and Name of the AtprotoRepo.
	Workspace, Name string
	// DID of its account. Views are known by it.
	DID string
	// Served: records of it were served before, and appear by themselves.
	Served bool
	// StaleReads as in MountedRepo.
	StaleReads bool
	// Reason why it isn't mounted.
	Reason string
}

// ExpectRepo holds the place of a repository until SetRepo or RemoveRepo is called
// for it. It changes nothing where the repository is mounted.
func (h *Hub) ExpectRepo(r ExpectedRepo) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mounts[r.Workspace][r.Name] != nil {
		return
	}
	if h.expected[r.Workspace] == nil {
		if h.expected == nil {
			h.expected = map[string]map[string]ExpectedRepo{}
		}
		h.expected[r.Workspace] = map[string]ExpectedRepo{}
	}
	h.expected[r.Workspace][r.Name] = r
}

func (h *Hub) dropExpectedLocked(ws, name string) {
	delete(h.expected[ws], name)
	if len(h.expected[ws]) == 0 {
		delete(h.expected, ws)
	}
}

// expectedIn lists the places held in a workspace, but for accounts that another
// AtprotoRepo serves.
func (h *Hub) expectedIn(ws string) []ExpectedRepo {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if len(h.expected[ws]) == 0 {
		return nil
	}
	served := map[string]bool{}
	for _, m := range h.mounts[ws] {
		served[m.Repo.DID()] = true
	}
	var out []ExpectedRepo
	for _, r := range h.expected[ws] {
		if !served[r.DID] {
			out = append(out, r)
		}
	}
	return out
}

// barrierExpected is the barrier of a repository that isn't mounted. One that no
// object is of holds nobody up: it may never become ready.
func (h *Hub) barrierExpected(ctx context.Context, r ExpectedRepo) error {
	if !r.Served {
		if found, err := h.hasObjects(ctx, r.Workspace, r.DID); err != nil || !found {
			return err
		}
	}
	return r.staleOr(ctx)
}

// staleOr is a warning where the owner prefers a stale answer to none.
func (r ExpectedRepo) staleOr(ctx context.Context) error {
	if r.StaleReads && ctx.Err() == nil {
		warning.AddWarning(ctx, "", fmt.Sprintf("AtprotoRepo %q is unavailable; this response shows it as it was last seen", r.Name))
		return nil
	}
	return fmt.Errorf("AtprotoRepo %q (%s): %w: %s; to read without it, set its spec.staleReads to Allow or spec.access to None",
		r.Name, r.DID, ErrNotMounted, r.Reason)
}

// unmounted says what a read of an object finds whose repository isn't mounted.
func (h *Hub) unmounted(ctx context.Context, ws string, uri objectdb.URI) error {
	for _, r := range h.expectedIn(ws) {
		if r.DID == uri.DID {
			return r.staleOr(ctx)
		}
	}
	return notMounted(uri)
}

// hasObjects tells whether an object of the workspace has a record of the account.
func (h *Hub) hasObjects(ctx context.Context, ws, did string) (bool, error) {
	for _, s := range h.allStores() {
		if n, _, err := s.db.CountObjects(ctx, ws, did); err != nil || n > 0 {
			return n > 0, err
		}
	}
	return false, nil
}

// noRepo says why an AtprotoRepo isn't mounted: there is none of that name, or it is on its way,
// as where it was created a moment ago.
func (h *Hub) noRepo(ctx context.Context, workspace, name string) error {
	found, err := h.db.Exists(ctx, h.db.Keys.Prefix+"/atprotorepos/"+workspace+"/"+name)
	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("%w: %q", ErrNoSuchRepo, name)
	}
	return fmt.Errorf("%w: AtprotoRepo %q is not ready yet: see its conditions", ErrNotMounted, name)
}

// ExpectDefault tells whether an AtprotoRepo, mounted or not, is to be the default
// of its workspace. While one is expected and none is mounted (its account is not
// resolved or its PDS not probed yet), an object that names no repository is
// refused: it would be created without a record, for good.
func (h *Hub) ExpectDefault(workspace, name string, expected bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !expected:
		delete(h.defaults[workspace], name)
		if len(h.defaults[workspace]) == 0 {
			delete(h.defaults, workspace)
		}
	case h.defaults[workspace] == nil:
		h.defaults[workspace] = map[string]bool{name: true}
	default:
		h.defaults[workspace][name] = true
	}
}

// noDefault is nil where a workspace without a mounted default has none to wait
// for.
func (h *Hub) noDefault(ws string) error {
	if err := h.mountsLoaded(); err != nil {
		return err
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	for name := range h.defaults[ws] {
		if m := h.mounts[ws][name]; m != nil && m.Closing {
			return beingDeleted(name)
		}
		return fmt.Errorf("%w: the default AtprotoRepo %q is not ready yet: see its conditions, or set its spec.default to false", ErrNotMounted, name)
	}
	return nil
}

// skippedRepo is a repository of which an answer may be given without it.
type skippedRepo struct{ did, why string }

// unreadIn lists them.
func (h *Hub) unreadIn(ws string) []skippedRepo {
	var out []skippedRepo
	for _, m := range h.mountsIn(ws) {
		switch did := m.Repo.DID(); {
		case h.mountOf(ws, did) != m:
		case m.Access == AccessNone:
			out = append(out, skippedRepo{did, fmt.Sprintf("AtprotoRepo %q has spec.access None", m.Name)})
		case m.StaleReads && m.state().Err != nil:
			out = append(out, skippedRepo{did, fmt.Sprintf("AtprotoRepo %q is unavailable", m.Name)})
		}
	}
	for _, r := range h.expectedIn(ws) {
		if r.StaleReads {
			out = append(out, skippedRepo{r.DID, fmt.Sprintf("AtprotoRepo %q is unavailable: %s", r.Name, r.Reason)})
		}
	}
	return out
}

// notLost is an error where an object that has no view had one, which was lost, of a
// repository that isn't read now: it comes back once that is read. Until then nobody may
// be told that it is gone, for what depends on it would be ended.
func (s *Store) notLost(ctx context.Context, ref objectdb.Ref) error {
	for _, r := range s.hub.unreadIn(ref.Workspace) {
		ids, err := s.db.Identities(ctx, ref.Workspace, r.did)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if id.Name == ref.Name {
				return fmt.Errorf("%w: %s, and the view of %q was lost: it will be restored when its record is read", ErrNotMounted, r.why, ref.Name)
			}
		}
	}
	return nil
}
