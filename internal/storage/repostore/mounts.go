package repostore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// Access is the level of access to a repository.
type Access string

const (
	// AccessNone means that the PDS is never contacted. Existing objects remain unchanged.
	AccessNone Access = "None"
	// AccessRead means that records are served, and public writes are refused.
	AccessRead Access = "Read"
	// AccessReadWrite means that records are served and written.
	AccessReadWrite Access = "ReadWrite"
)

// MountedRepo is the configuration of a repository, as specified by an AtprotoRepo.
type MountedRepo struct {
	// Workspace and Name identify the AtprotoRepo.
	Workspace, Name string
	// UID distinguishes an AtprotoRepo that is being deleted from a new one with the same name.
	UID types.UID
	// Repo is the client for the repository.
	Repo atproto.Repo
	// Source delivers the repository's events. If it is nil, only the barrier updates the views.
	Source events.Source
	// Default is true for the workspace's default repository. Its records get objects
	// automatically. An object that specifies no repository is stored in the default repository.
	Default bool
	// Access is the granted level of access.
	Access Access
	// StaleReads allows consistent reads to be served from the views, with a warning, while the PDS
	// is unreachable.
	StaleReads bool
	// Withheld is true if the AtprotoRepo has credentials and requests write access, but that
	// access is not granted. In that case, the deletion of an object must wait for write access.
	// Otherwise the object would be deleted and its record left behind.
	Withheld bool
	// Asked is true while the server is still checking whether it can grant the requested write
	// access.
	Asked bool
	// Closing is true while the AtprotoRepo is being deleted. Existing objects are still served,
	// but no new object can be bound.
	Closing bool
}

// SetRepo mounts a repository, replacing any mount with the same workspace and name. If the hub is
// running, ingest starts immediately.
func (h *Hub) SetRepo(r MountedRepo) {
	m := newMount(h, r)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropExpectedLocked(r.Workspace, r.Name)
	m.collected = h.collectedLocked(r.Workspace, r.Name)
	old := h.mounts[r.Workspace][r.Name]
	if old != nil {
		old.stop()
	}
	if h.mounts[r.Workspace] == nil {
		h.mounts[r.Workspace] = map[string]*mount{}
	}
	h.mounts[r.Workspace][r.Name] = m
	h.startLocked(m)
	if old != nil && old.Access != r.Access {
		h.remounted.Add(r.Workspace)
	}
}

// RemoveRepo unmounts a repository. Its objects stay in the views.
func (h *Hub) RemoveRepo(workspace, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropExpectedLocked(workspace, name)
	if m := h.mounts[workspace][name]; m != nil {
		m.stop()
		delete(h.mounts[workspace], name)
		if len(h.mounts[workspace]) == 0 {
			delete(h.mounts, workspace)
		}
	}
}

func (h *Hub) startLocked(m *mount) {
	if h.base == nil || h.base.Err() != nil || m.Access == AccessNone {
		return
	}
	m.start(h.base)
}

func (h *Hub) mountNamed(ws, name string) *mount {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mounts[ws][name]
}

// mountOf returns an account's mount in a workspace, or nil if there is none. If the account has
// several mounts, mountOf prefers the mount with more access. Among mounts with equal access, it
// prefers the default repository. Adding a second AtprotoRepo for an account therefore never
// reduces the access to existing objects.
func (h *Hub) mountOf(ws, did string) *mount {
	var best *mount
	for _, m := range h.mountsIn(ws) {
		if m.Repo.DID() == did && m.outranks(best) {
			best = m
		}
	}
	return best
}

// outranks reports whether m is preferred to another mount of its account, which may be nil.
func (m *mount) outranks(other *mount) bool { return other == nil || m.rank() > other.rank() }

func (r MountedRepo) rank() int {
	n := map[Access]int{AccessRead: 2, AccessReadWrite: 4}[r.Access]
	if r.Default {
		n++
	}
	return n
}

func (h *Hub) defaultMount(ws string) *mount {
	for _, m := range h.mountsIn(ws) {
		if m.Default {
			return m
		}
	}
	return nil
}

// mountsIn returns the mounts of a workspace, sorted by name.
func (h *Hub) mountsIn(ws string) []*mount {
	h.mu.RLock()
	defer h.mu.RUnlock()
	out := make([]*mount, 0, len(h.mounts[ws]))
	for _, m := range h.mounts[ws] {
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b *mount) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (h *Hub) allMounts() []*mount {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var out []*mount
	for _, ws := range h.mounts {
		for _, m := range ws {
			out = append(out, m)
		}
	}
	return out
}

// mountsLoaded returns an error until all repositories are known. Consistent reads must fail during
// that time (invariant I7 in doc.go).
func (h *Hub) mountsLoaded() error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if !h.loaded {
		return fmt.Errorf("%w: the server is still reading its AtprotoRepos", ErrNotMounted)
	}
	return nil
}

// RepoState is the observed state of a mounted repository.
type RepoState struct {
	// Rev is the newest rev that the PDS has reported. IngestedRev is the rev up to which all views
	// have been updated.
	Rev, IngestedRev string
	// Reachable is true if the last call to the PDS succeeded. Otherwise Err is the error.
	Reachable bool
	Err       error
	// AccountChangedAt is the time of the last account or identity event. After such an event, the account may
	// be on another PDS.
	AccountChangedAt time.Time
	// Streaming is true if the event source is connected.
	Streaming bool
	// Polling is true while the event source of type Auto polls the PDS instead of reading the
	// firehose.
	Polling bool
	// CaughtUp is true if the views have reached the newest known rev.
	CaughtUp bool
	// Since is when the views began to lag. It is zero if they are caught up.
	Since time.Time
	// Conflicts lists the records that are not served because another object has their name. It
	// maps each record's URI to that name.
	Conflicts map[string]string
	// Beyond is the number of records that have no object because the workspace's quota is
	// exhausted. Records that are subject to a collection's limit are counted in Members instead.
	Beyond int
	// Executor is the state of the account's executor claim.
	Executor ExecutorState
	// RolledBack becomes true when a rollback of the repository has been detected and the affected
	// objects are on hold. It stays true until the repository's next commit.
	RolledBack bool
}

// RepoState returns the state of a repository, or false if it is not mounted.
func (h *Hub) RepoState(workspace, name string) (RepoState, bool) {
	m := h.mountNamed(workspace, name)
	if m == nil {
		return RepoState{}, false
	}
	return m.state(), true
}

// Healthz returns an error if Run has not ticked recently. The views are then no longer updated, so
// the process should be restarted.
func (h *Hub) Healthz() error {
	if !h.running.Load() {
		return errors.New("the ingest loop has not started")
	}
	if quiet := h.clock.Now().Sub(time.Unix(0, h.ticked.Load())); quiet > 30*time.Second {
		return fmt.Errorf("the ingest loop has not ticked for %s", quiet.Round(time.Second))
	}
	return nil
}

// Ready returns an error until every repository has been read once or is known to be unreachable. A
// failed PDS in one workspace therefore does not make the server unready. Neither does a followed
// account, whose owner could delay the start at will.
//
// A repository that is mounted after startup does not affect readiness. If it did, all replicas
// would become unready together, because they all mount the repository at the same time. Instead,
// only the requests in that repository's workspace wait until the repository has been read.
func (h *Hub) Ready() error {
	if err := h.mountsLoaded(); err != nil || h.wasReady.Load() {
		return err
	}
	for _, m := range h.allMounts() {
		if m.Access == AccessNone || m.followed() {
			continue
		}
		if st := m.state(); st.IngestedRev == "" && st.Err == nil {
			return fmt.Errorf("AtprotoRepo %s/%s is being read for the first time", m.Workspace, m.Name)
		}
	}
	h.wasReady.Store(true)
	return nil
}

// repoName returns the name of the AtprotoRepo that serves an account in a workspace.
func (h *Hub) repoName(ws, did string) string {
	if m := h.mountOf(ws, did); m != nil {
		return m.Name
	}
	return ""
}

// Repository returns a client for an AtprotoRepo's repository. Use it for records that are not
// served as objects. If the write argument is true, the AtprotoRepo must have ReadWrite access. The
// possible errors are ErrNotMounted and ErrAccess.
func (h *Hub) Repository(workspace, name string, write bool) (atproto.Repo, error) {
	m := h.mountNamed(workspace, name)
	switch {
	case m == nil:
		return nil, fmt.Errorf("AtprotoRepo %q: %w: see its conditions", name, ErrNotMounted)
	case m.Access == AccessNone, write && m.Access != AccessReadWrite:
		return nil, fmt.Errorf("%w: the access granted to AtprotoRepo %q is %s: see its conditions", ErrAccess, name, m.Access)
	}
	return m.marketWriter(), nil
}
