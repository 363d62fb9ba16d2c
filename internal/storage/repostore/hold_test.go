package repostore

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// allGuests treats every widget as a deployment with a running guest.
type allGuests struct {
	awards AwardEvidence
}

func (*allGuests) AffectsClaim(atproto.Key) bool                          { return false }
func (*allGuests) ReadClaim(context.Context, atproto.Repo) (Claim, error) { return Claim{}, nil }
func (*allGuests) HasGuests(runtime.Object) bool                          { return true }
func (*allGuests) RequestsGuests(map[string]any) bool                     { return true }
func (*allGuests) HasUnmanagedGuests(runtime.Object) bool                 { return false }
func (*allGuests) ObserveOnly(context.Context, MountedRepo, runtime.Object) (bool, error) {
	return false, nil
}

func (g *allGuests) CheckAwards(context.Context, MountedRepo, runtime.Object) (AwardEvidence, error) {
	return g.awards, nil
}

// rolledBack returns a replica whose repository was restored from a backup. The backup lacks three
// changes: one edit, one deletion and one new record. The returned function restores the newer
// state of the repository.
func rolledBack(t *testing.T, guards *allGuests) (r *replica, undo func()) {
	t.Helper()
	r = newWorld(t).replica("A", func(c *HubConfig) { c.Safeguards = guards })
	r.repo.editExternally(recordKey("edited"), widgetRecord("old"))
	r.repo.editExternally(recordKey("deleted"), widgetRecord("old"))
	r.deliverAll()
	restore := r.repo.backup()
	_, err := r.update(r.ctx(), "edited", "", public("new", "l"))
	require.NoError(t, err)
	require.NoError(t, r.delete(r.ctx(), "deleted"))
	_, err = r.create(r.ctx(), aWidget("created", "new"))
	require.NoError(t, err)
	r.deliverAll()
	undo = r.repo.backup()
	restore()
	return r, undo
}

// commitLater makes a new commit. Its revision is higher than the revisions of all commits that
// were lost in the rollback.
func (r *replica) commitLater() {
	r.repo.rev += 1_000_000
	r.repo.editExternally(recordKey("later"), widgetRecord("new"))
}

func (r *replica) requireHolds(t *testing.T, want map[string]string) {
	t.Helper()
	all, err := r.list(r.ctx())
	require.NoError(t, err)
	got := map[string]string{}
	for name, w := range all {
		if got[name] = w.Spec.Text; meta.IsStatusConditionTrue(w.Status.Conditions, "OnHold") {
			got[name] += ", on hold"
		}
		require.NotContains(t, w.Annotations, annotationResume)
	}
	delete(got, "later")
	require.Equal(t, want, got)
}

func TestObservedRollbackHoldsUntilResumed(t *testing.T) {
	for choice, want := range map[string]map[string]string{
		resumeRepublish: {"edited": "new", "created": "new"}, resumeAccept: {"edited": "old"},
	} {
		r, _ := rolledBack(t, &allGuests{})
		require.NoError(t, r.hub.Sync(r.ctx(), r.ws, testRepo))
		r.commitLater()
		r.mount(AccessReadWrite) // The holds must survive a restart.
		r.requireHolds(t, map[string]string{"edited": "new, on hold", "created": "new, on hold", "deleted": "old, on hold"})

		_, err := r.update(r.ctx(), "edited", "", public("other", "l"))
		require.True(t, apierrors.IsConflict(err), "edit during a hold: %v", err)
		require.NoError(t, r.delete(r.ctx(), "deleted"))
		for _, name := range []string{"edited", "created"} {
			_, err := r.update(r.ctx(), name, "", func(w *widget) error { w.Annotations[annotationResume] = choice; return nil })
			require.NoError(t, err)
		}
		r.requireHolds(t, want)
	}
}

func TestLostAwardRevealsUnobservedRollback(t *testing.T) {
	for awards, want := range map[AwardEvidence]map[string]string{
		AwardLost:          {"edited": "new, on hold", "created": "new, on hold", "deleted": "old"},
		AwardsInconclusive: {"edited": "new, on hold", "created": "new, on hold", "deleted": "old"},
		AwardsIntact:       {"edited": "old", "deleted": "old"},
	} {
		r, _ := rolledBack(t, &allGuests{awards: awards})
		r.commitLater()
		_, err := r.get(r.ctx(), "edited")
		require.NoError(t, err)
		r.requireHolds(t, want)
	}
}

// A resync skips a record that has a write in flight, and queues it for later. That record must be
// checked for a rollback like every other record of the resync.
func TestRollbackIsDetectedDespiteAWriteInFlight(t *testing.T) {
	for _, awards := range []AwardEvidence{AwardLost, AwardsInconclusive} {
		r, _ := rolledBack(t, &allGuests{awards: awards})
		r.commitLater()
		beforePut, dropped := r.gates.stop("update.before-put"), r.gates.stop("update.dropped")
		write := start(func() (*widget, error) { return r.update(r.ctx(), "created", "", public("other", "l")) })
		beforePut.reached(t)
		r.src.disconnect()
		r.src.reconnect()
		r.src.deliver(0, false)
		require.ErrorIs(t, r.m().catchUp(r.ctx()), ErrBusy)

		beforePut.release()
		dropped.reached(t)
		r.deliverAll()
		dropped.release()
		err := awaitResult(t, "the update", write).err
		r.requireHolds(t, map[string]string{"edited": "new, on hold", "created": "new, on hold", "deleted": "old"})
		require.True(t, apierrors.IsConflict(err), "edit during a hold: %v", err)
	}
}

// A poll reports the difference between two states of the repository. If a rollback and a new commit
// both happen between two polls, the rollback looks like ordinary edits.
func TestLostAwardRevealsRollbackBetweenPolls(t *testing.T) {
	for awards, want := range map[AwardEvidence]map[string]string{
		AwardLost:          {"edited": "new, on hold", "created": "new, on hold", "deleted": "old"},
		AwardsInconclusive: {"edited": "old", "deleted": "old"},
		AwardsIntact:       {"edited": "old", "deleted": "old"},
	} {
		r, _ := rolledBack(t, &allGuests{awards: awards})
		r.commitLater()
		r.src.drop(0)
		poll := events.Event{Kind: events.Commit, Since: r.m().progress.KnownRev(), Rev: r.repo.head(), Polled: true}
		for _, name := range []string{"edited", "created", "deleted", "later"} {
			poll.Ops = append(poll.Ops, events.Op{Collection: widgetCollection, RKey: name})
		}
		r.m().receive(poll)
		r.deliverAll()
		r.requireHolds(t, want)
	}
}

// The event of a commit proves that a client made the change, so the awards do not matter.
func TestAnnouncedChangeIsNoRollback(t *testing.T) {
	r := newWorld(t).replica("A", func(c *HubConfig) { c.Safeguards = &allGuests{awards: AwardLost} })
	for _, text := range []string{"old", "new"} {
		r.repo.editExternally(recordKey("edited"), widgetRecord(text))
		r.deliverAll()
	}
	r.requireHolds(t, map[string]string{"edited": "new"})
}

// In this test, an ingest finds a changed record before the event for the change arrives. The
// change could be an edit or a restore from a backup, and the awards do not show which. Only the
// event can prove that it is an edit, so the ingest must fail with errUnannounced. Once the event
// has arrived, the edit is applied.
func TestInconclusiveAwardsWaitForTheEvent(t *testing.T) {
	r := newWorld(t).replica("A", func(c *HubConfig) { c.Safeguards = &allGuests{awards: AwardsInconclusive} })
	r.repo.editExternally(recordKey("edited"), widgetRecord("old"))
	r.deliverAll()
	r.repo.editExternally(recordKey("edited"), widgetRecord("new"))
	r.repo.editExternally(recordKey("later"), widgetRecord("new"))
	m, store := r.m(), r.hub.storeFor(recordKey("edited").Collection)
	err := store.ingestOnce(r.ctx(), m, objectdb.URIOf(m.Repo.DID(), recordKey("edited")), ingestOptions{}, new(*proof))
	require.ErrorIs(t, err, errUnannounced)
	r.deliverAll()
	r.requireHolds(t, map[string]string{"edited": "new"})
}

// In this test, a PDS briefly serves an old copy of the repository, which puts deployments on hold.
// The holds must end when the PDS serves the current copy again.
func TestHoldEndsWhenTheRepositoryReturns(t *testing.T) {
	r, undo := rolledBack(t, &allGuests{})
	_, err := r.get(r.ctx(), "created")
	require.NoError(t, err)
	undo()
	r.deliverAll()
	r.requireHolds(t, map[string]string{"edited": "new", "created": "new"})
}
