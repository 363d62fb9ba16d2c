package repostore

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// When a PDS is restored from a backup, it looks as if a client had deleted or edited the newest
// records. Ingesting those changes would release guests, so the affected objects are put on hold
// instead. The stamp of such an object follows the record, but the object keeps its declaration
// until a user resumes the object.
//
// An object whose execution is ObserveOnly is also put on hold when its record changes. The reason
// is that the record's writer is not trusted.

// Safeguards provides the information about guests that the storage needs in order to protect them.
type Safeguards interface {
	// AffectsClaim reports whether a change to a record can change the account's executor.
	AffectsClaim(key atproto.Key) bool
	// ReadClaim reads the executor claim from the PDS.
	ReadClaim(ctx context.Context, repo atproto.Repo) (Claim, error)
	// HasGuests reports whether an object may have guests.
	HasGuests(obj runtime.Object) bool
	// RequestsGuests reports whether a record asks for a guest.
	RequestsGuests(record map[string]any) bool
	// HasUnmanagedGuests reports whether an object shows a guest that this installation does not manage.
	HasUnmanagedGuests(obj runtime.Object) bool
	// ObserveOnly reports whether the execution policy that applies to an object is ObserveOnly.
	ObserveOnly(ctx context.Context, mount MountedRepo, obj runtime.Object) (bool, error)
	// CheckAwards compares the awards in the repository with the object's guests.
	CheckAwards(ctx context.Context, mount MountedRepo, obj runtime.Object) (AwardEvidence, error)
}

// AwardEvidence describes whether the awards of an object's guests indicate that the repository was
// rolled back.
type AwardEvidence int

const (
	// AwardsIntact means that the awards give no reason to suspect a rollback.
	AwardsIntact AwardEvidence = iota
	// AwardsInconclusive means that the awards are older than the object's record. A rollback could
	// therefore have removed the record without removing the awards.
	AwardsInconclusive
	// AwardLost means that the repository lacks the award of a running guest.
	AwardLost
)

// The annotation that ends a hold, and its values.
const (
	annotationResume = "infra.socialweb.computer/resume"
	resumeRepublish  = "republish"
	resumeAccept     = "accept"
)

// noteRollback is called when the repository has been rolled back to a revision before rev. Until a
// resync has reached rev again, any change to a record may be a result of the rollback.
func (m *mount) noteRollback(ctx context.Context, rev string) {
	if m.hub.safeguards == nil || !m.rolledBackFrom.CompareAndSwap(nil, &rev) {
		return
	}
	klog.FromContext(ctx).Info("The repository was rolled back; deployments that differ from their records are put on hold",
		"atprotorepo", klog.KRef(m.Workspace, m.Name), "rev", rev)
	m.progress.RequestResync("the repository was rolled back")
}

// endRollback is called when a resync has brought the views up to the given head. It ends the
// rollback if the head has reached the rev that the repository had before the rollback. The first
// argument is the value of m.rolledBackFrom at the start of the resync. If another rollback has
// been noted since then, the call has no effect.
func (m *mount) endRollback(from *string, head string) {
	if from != nil && head >= *from && m.rolledBackFrom.CompareAndSwap(from, nil) {
		m.heldAt = ""
		m.holdsPersisted.Store(false)
	}
}

// holdAll resyncs a repository that was rolled back. It does so once for each head revision. The
// resync puts the affected objects on hold in etcd. That must happen before the next commit,
// because that commit's higher rev hides the rollback. The caller must have locked m.syncing.
func (m *mount) holdAll(ctx context.Context, head string) error {
	if m.hub.safeguards == nil || m.heldAt == head {
		return nil
	}
	stores := m.hub.allStores()
	shown, err := m.shown(ctx, stores)
	if err != nil {
		return err
	}
	records, _, err := m.records(ctx, stores, shown)
	if err != nil {
		return err
	}
	for key := range sets.KeySet(shown).Union(sets.KeySet(records)) {
		view, served := shown[key]
		if view.CID == records[key].CID || !served && !m.servesAll(key.Collection) {
			continue
		}
		if err := m.hub.storeFor(key.Collection).ingest(ctx, m, key, ingestOptions{wait: true, caughtUp: true}); err != nil && !errors.Is(err, ErrRolledBack) {
			return err
		}
	}
	m.heldAt = head
	m.holdsPersisted.Store(true)
	return nil
}

// Sync returns when every change to a repository has either been ingested or put its object on
// hold.
func (h *Hub) Sync(ctx context.Context, workspace, name string) error {
	m := h.mountNamed(workspace, name)
	if m == nil {
		return fmt.Errorf("AtprotoRepo %q: %w", name, ErrNotMounted)
	}
	if err := m.barrier(ctx); !errors.Is(err, ErrRolledBack) {
		return err
	}
	_, gap := m.progress.Tasks()
	if err := m.closeGap(ctx, gap); !errors.Is(err, ErrRolledBack) {
		return err
	}
	return nil
}

// handleOlderRecord handles a record that is older than its view. If the object has guests, it is
// put on hold and stays readable, so that users can still log in to the guests. Any other object is
// unavailable until the next commit.
func (s *Store) handleOlderRecord(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, p *proof) error {
	rolledBack := fmt.Errorf("%s at rev %s, previously seen at rev %s: %w", uri, p.rev, sn.Stamp.Rev, ErrRolledBack)
	m.noteResponse("", rolledBack)
	if sn.Intent != nil || s.hub.safeguards == nil || sn.Stamp.Orphaned() {
		return rolledBack
	}
	switch reason, err := s.holdReason(ctx, m, sn, p.rec, p.rev, ingestOptions{caughtUp: true}); {
	case err != nil || sn.Stamp.CID == cidIn(p.rec):
		return err
	case reason != "":
		return s.hold(ctx, ref, sn, p.rec, p.rev, reason, sn.GuardFor(uri))
	case s.hub.safeguards.HasGuests(sn.Obj): // Only the record's status is older.
		return s.editedElsewhere(ctx, ref, sn, p.rec, sn.Stamp.Rev, sn.GuardFor(uri), ingestOptions{})
	}
	return rolledBack
}

// holdReason is called for a record that differs from its view. It returns the reason to put the
// object on hold, or "" if the record can be ingested. The argument rec is nil if the record is
// gone.
func (s *Store) holdReason(ctx context.Context, m *mount, sn objectdb.Snapshot, rec *atproto.Record, rev string, o ingestOptions) (string, error) {
	guards := s.hub.safeguards
	if guards == nil || !sn.Exists() || sn.Stamp.Orphaned() || sn.Stamp.CID == cidIn(rec) {
		return "", nil
	}
	rolledBack := m.rolledBackFrom.Load() != nil
	if !sn.Stamp.Held && !guards.HasGuests(sn.Obj) && !m.revives(rec) {
		return "", nil
	}
	if rec != nil {
		pulled, st := sn.Obj.DeepCopyObject(), sn.Stamp
		if err := s.translate.Pull(pulled, &st, rec, rev); err != nil {
			return "", err
		}
		same, err := s.translate.SameDeclaration(sn.Obj, pulled)
		if err != nil || same && st.Invalid == "" {
			return "", err
		}
	}
	switch {
	case rolledBack:
		return mapping.ReasonRolledBack, nil
	case sn.Stamp.Held && rec != nil:
		return mapping.HoldReason(sn.Stamp), nil
	}
	if observeOnly, err := guards.ObserveOnly(ctx, m.MountedRepo, sn.Obj); err != nil || observeOnly {
		return mapping.ReasonObserveOnly, err
	}
	if o.origin == backlog.Announced && o.reach == rev {
		return "", nil // An event announced this very commit.
	}
	switch evidence, err := guards.CheckAwards(ctx, m.MountedRepo, sn.Obj); {
	case err != nil, evidence == AwardsIntact, evidence == AwardsInconclusive && o.origin != backlog.Unannounced:
		return "", err
	case evidence == AwardsInconclusive && !o.caughtUp:
		return "", errUnannounced
	}
	return mapping.ReasonRolledBack, nil
}

// revives reports whether a rollback has restored a record that would make this installation rent a
// guest.
func (m *mount) revives(rec *atproto.Record) bool {
	return m.rolledBackFrom.Load() != nil && rec != nil && !m.executor().Observer && m.hub.safeguards.RequestsGuests(rec.Value)
}

// hold puts an object on hold. The rev of the object's view never decreases (invariant I6 in
// doc.go).
func (s *Store) hold(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, rec *atproto.Record, rev, reason string, g objectdb.Guard) error {
	st := sn.Stamp.Next("")
	st.Held, st.HoldReason, st.CID, st.Rev = true, reason, cidIn(rec), max(st.Rev, rev)
	if err := s.translate.SetRecordStatus(sn.Obj, st, mapping.Pulled); err != nil {
		return err
	}
	return s.db.PutView(ctx, ref, sn.View, sn.Obj, st, g, nil)
}

// takeResume removes the resume annotation from an object, and returns the annotation's value. That
// annotation ends a hold.
func takeResume(object metav1.Object) (string, error) {
	choice, ok := object.GetAnnotations()[annotationResume]
	if ok && choice != resumeRepublish && choice != resumeAccept {
		return "", apierrors.NewBadRequest(fmt.Sprintf("annotation %s: invalid value %.64q: use %q or %q", annotationResume, choice, resumeRepublish, resumeAccept))
	}
	delete(object.GetAnnotations(), annotationResume)
	return choice, nil
}

// resume ends a hold. It either writes obj to the repository, or ingests the record.
func (u *update) resume(ctx context.Context, sn objectdb.Snapshot, obj runtime.Object, choice string) (outcome, error) {
	if sn.Intent != nil {
		return again, u.awaitIntent(ctx, u.ref, sn.Intent, nil)
	}
	m, uri, err := u.mountFor(u.ref.Workspace, sn.Stamp.URI)
	if err != nil {
		return finished, err
	}
	if choice == resumeRepublish {
		if err := writable(m); err != nil {
			return finished, err
		}
		return u.try(ctx, publicWrite{op: objectdb.OpUpdate, ref: u.ref, mount: m, uri: uri, base: sn.View, obj: obj, direction: mapping.Pushed}, u.out)
	}
	rec, commit, err := m.Repo.ProveRecord(ctx, uri.Key)
	if err != nil {
		return finished, err
	}
	if cidIn(rec) != sn.Stamp.CID { // Accept only the record that the object reports.
		return retryOr(u.ingest(ctx, m, uri.Key, ingestOptions{wait: true}))
	}
	sn.Obj = obj
	if rev := max(commit.Rev, sn.Stamp.Rev); rec == nil {
		err = u.deletedElsewhere(ctx, u.ref, sn, rev, objectdb.Guard{})
	} else {
		err = u.editedElsewhere(ctx, u.ref, sn, rec, rev, objectdb.Guard{}, ingestOptions{})
	}
	if errors.Is(err, objectdb.ErrMoved) {
		return again, nil
	}
	if err != nil {
		return finished, unanswered(err)
	}
	if now, err := u.db.Read(ctx, u.ref); err == nil && now.Exists() {
		sn = now
	}
	return finished, u.db.DecodeInto(sn.Data, sn.Revision, u.out)
}
