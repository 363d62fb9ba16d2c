package repostore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// An account has one executor. Every other installation is an observer. An observer shows the
// status that it finds in a record, and publishes no status of its own. When an observer edits the
// declaration, the record's status stays unchanged.

// Claim names the executor of an account. Its fields are those of v1alpha1.ExecutorClaim.
type Claim struct {
	Holder      string
	Generation  int64
	TakenOverAt string
}

// ExecutorState is what a mount knows about its account's executor.
type ExecutorState struct {
	// Claim is valid if Epoch is not zero.
	Claim Claim
	// Observer is true if another installation holds the claim.
	Observer bool
	// Epoch changes each time the claim is read. The claim is read after each change to it, and
	// after a gap in the events.
	Epoch int64
}

// claimCache holds a mount's ExecutorState.
type claimCache struct {
	reading sync.Mutex // serializes reads, so that an older claim never replaces a newer one
	stale   atomic.Bool
	state   atomic.Pointer[ExecutorState]
}

func (m *mount) executor() ExecutorState { return ptr.Deref(m.claim.state.Load(), ExecutorState{}) }

// tracksClaim reports whether the mount keeps track of the executor claim. A followed repository
// needs no claim.
func (m *mount) tracksClaim() bool { return m.hub.safeguards != nil && m.published() }

// noteClaimChange marks the claim as stale if an event touches it.
func (m *mount) noteClaimChange(e events.Event) {
	for _, op := range e.Ops {
		if m.tracksClaim() && m.hub.safeguards.AffectsClaim(atproto.Key{Collection: op.Collection, RKey: op.RKey}) {
			m.claim.stale.Store(true)
		}
	}
}

// prepareSafeguards runs at the start of a resync, before any record is ingested.
func (m *mount) prepareSafeguards(ctx context.Context, gap backlog.Gap) error {
	if !m.tracksClaim() {
		return nil
	}
	if m.fenceAtStart.Load() == nil {
		rev, err := m.hub.db.LastDeletion(ctx, m.Workspace, m.Repo.DID())
		if err != nil {
			return err
		}
		m.fenceAtStart.Store(&rev)
	}
	if gap.Open() || m.Source == nil || !m.Source.Connected() {
		m.claim.stale.Store(true)
	}
	return m.refreshClaim(ctx)
}

// absentAt returns the rev of the last deletion. That rev separates a new object from earlier
// objects with the same record key. Deletions are ignored if the first resync finds them. The
// reason is that the store may have been restored from a backup. A restored store has no
// information about what happened around those deletions.
func (m *mount) absentAt(lastDeletion string) string {
	if m.progress.KnownRev() == "" {
		return ptr.Deref(m.fenceAtStart.Load(), "")
	}
	return lastDeletion
}

// refreshClaim reads the claim if it is stale or has not been read yet.
func (m *mount) refreshClaim(ctx context.Context) error {
	if !m.tracksClaim() || !m.claim.stale.Load() && m.executor().Epoch != 0 {
		return nil
	}
	m.claim.reading.Lock()
	defer m.claim.reading.Unlock()
	previous := m.executor()
	if !m.claim.stale.Swap(false) && previous.Epoch != 0 {
		return nil
	}
	claim, err := m.hub.safeguards.ReadClaim(ctx, m.Repo)
	if err != nil {
		m.claim.stale.Store(true)
		m.noteResponse("", err)
		return fmt.Errorf("read the executor claim: %w", err)
	}
	observer := m.observes(claim)
	m.claim.state.Store(&ExecutorState{Claim: claim, Observer: observer, Epoch: m.hub.epochs.Add(1)})
	if previous.Observer && !observer {
		m.hub.remounted.Add(m.Workspace) // The publisher has skipped this repository's objects.
	}
	return nil
}

// observes reports whether another installation holds the claim.
func (m *mount) observes(claim Claim) bool {
	_, ours := m.hub.Holders(m.Workspace, m.Name)
	return claim.Holder != "" && !slices.Contains(ours, claim.Holder)
}

// mayHide returns an error if an object must not become private, because another installation may
// run guests for its record. That installation cannot distinguish an object that became private
// from a deleted object.
func (s *Store) mayHide(ctx context.Context, m *mount, obj runtime.Object) error {
	guards := s.hub.safeguards
	if guards == nil {
		return nil
	}
	refusal := fmt.Errorf("%w: make the change on that installation, or run `kubectl infra takeover %s` and adopt the guests first", ErrRunsElsewhere, m.Name)
	if guards.HasUnmanagedGuests(obj) {
		return refusal
	}
	declaration, err := s.mapper.Declaration(obj)
	if err != nil || !guards.RequestsGuests(declaration) {
		return err
	}
	claim, err := guards.ReadClaim(ctx, m.Repo) // The cached claim may miss a recent takeover.
	if err != nil {
		return fmt.Errorf("read the executor claim: %w", err)
	}
	if m.observes(claim) {
		return refusal
	}
	return nil
}

// Holders returns the UID of the named AtprotoRepo. It also returns the UIDs of all AtprotoRepos in
// the workspace that use the same account. Those AtprotoRepos count as one installation.
func (h *Hub) Holders(workspace, name string) (holder string, all []string) {
	m := h.mountNamed(workspace, name)
	if m == nil {
		return "", nil
	}
	for _, other := range h.mountsIn(workspace) {
		if other.Repo.DID() == m.Repo.DID() {
			all = append(all, string(other.UID))
		}
	}
	return string(m.UID), all
}

// followStatus copies a record's status to the record's object, if another writer published that
// status. It also saves the status's original JSON in the stamp st. The caller has already applied
// the record to the object. The argument "previous" is the object's old stamp.
func (s *Store) followStatus(m *mount, obj runtime.Object, previous objectdb.Stamp, st *objectdb.Stamp, rec *atproto.Record) (err error) {
	follower, ok := s.mapper.(mapping.StatusFollower)
	if !ok || m == nil || !m.tracksClaim() || st.Invalid != "" || st.Status == previous.Status {
		return nil
	}
	st.Foreign, st.ForeignShown = nil, ""
	observer := m.executor().Observer
	unseen := !previous.Bound() || m.progress.KnownRev() == ""
	if followed := follower.FollowStatus(rec.Value, obj, observer, unseen); !followed && !observer || st.Status == "" {
		return nil
	}
	if st.Foreign, err = json.Marshal(rec.Value["status"]); err != nil {
		return err
	}
	st.ForeignShown, err = s.translate.RenderedStatus(objectdb.View{Stamp: *st}, obj)
	return err
}

// preserveStatus keeps a write from overwriting a status that another writer published. It copies
// that status into the record that is about to be written. An observer always preserves the status.
// The executor preserves it only while the executor's own object still shows that status.
func preserveStatus(w publicWrite, record map[string]any, st *objectdb.Stamp) error {
	base, observer := w.base.Stamp, w.mount.executor().Observer
	if base.Foreign == nil {
		if observer && base.Status == "" {
			delete(record, "status")
		}
		return nil
	}
	ours, err := mapping.StatusDigest(record)
	if err != nil || !observer && ours != base.ForeignShown {
		return err
	}
	st.Foreign, st.ForeignShown = base.Foreign, base.ForeignShown
	record["status"], err = atdata.UnmarshalJSON(base.Foreign)
	return err
}
