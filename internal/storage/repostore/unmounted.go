package repostore

import (
	"context"
	"fmt"

	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// ExpectedRepo is a repository that has an AtprotoRepo but cannot be mounted yet. Nothing updates
// the views of its objects, so a consistent read must not return those views as current (invariant
// I7 in doc.go).
type ExpectedRepo struct {
	// Workspace and Name identify the AtprotoRepo.
	Workspace, Name string
	// DID identifies the account. The stamps of the repository's views contain it.
	DID string
	// Served is true if the repository has been served in the past, and its records get objects
	// automatically.
	Served bool
	// Secondary is true if the repository is not the workspace's default.
	Secondary bool
	// StaleReads has the same meaning as in MountedRepo.
	StaleReads bool
	// Reason explains why the repository is not mounted.
	Reason string
}

// ExpectRepo registers a placeholder for a repository until SetRepo or RemoveRepo is called for it.
// It does nothing if the repository is mounted.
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

// expectedIn lists the expected repositories of a workspace, except those whose account is mounted
// through another AtprotoRepo.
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

// barrierExpected is the barrier for a repository that is not mounted. If the repository has no
// objects and r.Served is false, reads proceed. Such a repository may never become ready, and would
// otherwise block the workspace's reads forever.
func (h *Hub) barrierExpected(ctx context.Context, r ExpectedRepo) error {
	if !r.Served {
		if found, err := h.hasObjects(ctx, r.Workspace, r.DID); err != nil || !found {
			return err
		}
	}
	return r.staleOr(ctx)
}

// staleOr handles a read of an unmounted repository. If the AtprotoRepo allows stale reads, it adds
// a warning to the response. Otherwise it returns an error.
func (r ExpectedRepo) staleOr(ctx context.Context) error {
	if r.StaleReads && ctx.Err() == nil {
		warning.AddWarning(ctx, "", fmt.Sprintf("AtprotoRepo %q is unavailable; this response shows it as it was last seen", r.Name))
		return nil
	}
	return fmt.Errorf("AtprotoRepo %q (%s): %w: %s; to read without it, set its spec.staleReads to Allow or spec.access to None",
		r.Name, r.DID, ErrNotMounted, r.Reason)
}

// unmounted returns the error for a read of an object whose repository is not mounted, or nil if
// stale reads are allowed.
func (h *Hub) unmounted(ctx context.Context, ws string, uri objectdb.URI) error {
	for _, r := range h.expectedIn(ws) {
		if r.DID == uri.DID {
			return r.staleOr(ctx)
		}
	}
	return notMounted(uri)
}

// hasObjects reports whether any object in the workspace is bound to one of the account's records.
func (h *Hub) hasObjects(ctx context.Context, ws, did string) (bool, error) {
	for _, s := range h.allStores() {
		if n, _, err := s.db.CountObjects(ctx, ws, did); err != nil || n > 0 {
			return n > 0, err
		}
	}
	return false, nil
}

// noRepo returns the reason why an AtprotoRepo is not mounted: either it does not exist, or it is
// not ready, for example because it was just created.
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

// ExpectDefault registers whether an AtprotoRepo is configured as the default of its workspace. The
// repository does not have to be mounted. It is mounted only after its account is resolved and its
// PDS is probed. Until then, a create request fails if it specifies no repository. If the request
// succeeded, the object would never get a record.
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

// noDefault is called for a workspace without a mounted default. It returns an error if a default
// is still expected.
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
