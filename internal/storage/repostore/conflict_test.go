package repostore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// In this test, another client edits a record just before an update writes it. The update must
// return 409. The SyncConflict condition must identify the other client's edit until a later write
// succeeds.
func TestSyncConflict(t *testing.T) {
	for what, between := range map[string]func(a, b *replica) error{
		"the write ingests the edit": nil,
		"another replica ingests the edit": func(_, b *replica) error {
			_, err := b.get(b.ctx(), "o")
			return err
		},
		"another replica ingests the edit and sets a label": func(_, b *replica) error {
			if _, err := b.get(b.ctx(), "o"); err != nil {
				return err
			}
			_, err := b.label(b.ctx(), "o", "between")
			return err
		},
		"another replica ingests the edit and publishes a status": func(_, b *replica) error {
			if err := ingestAndSetPhase(b); err != nil {
				return err
			}
			return b.store.publishOne(b.ctx(), b.ref("o"), false)
		},
	} {
		t.Run(what, func(t *testing.T) { syncConflict(t, between) })
	}

	t.Run("another replica ingests the edit and is publishing a status", func(t *testing.T) {
		r, other, _ := newReplicaPair(t)
		lost := loseToEdit(t, r)
		require.NoError(t, ingestAndSetPhase(other))
		put := other.gates.stop("update.before-put")
		published := start(func() (*widget, error) { return nil, other.store.publishOne(other.ctx(), other.ref("o"), false) })
		put.reached(t)

		waiting := r.gates.stop("await-intent")
		lost.dropped.release()
		waiting.reached(t)
		put.release()
		require.NoError(t, awaitResult(t, "the publisher", published).err)
		waiting.release()
		lost.requireReported(t, r)
	})
}

// The condition describes the last write of the declaration, even if an earlier write returns later.
func TestNoSyncConflictAfterALaterWrite(t *testing.T) {
	r, other, _ := newReplicaPair(t)
	lost := loseToEdit(t, r)
	require.NoError(t, ingestAndSetPhase(other))
	_, err := other.update(other.ctx(), "o", "", public("later", "w2"))
	require.NoError(t, err)
	other.publish(t)

	lost.dropped.release()
	err = awaitResult(t, "the update", lost.result).err
	require.True(t, apierrors.IsConflict(err), "the update returned %v, want 409", err)
	obj, _ := r.storedView("o")
	require.Equal(t, "later", obj.Spec.Text)
	require.False(t, meta.IsStatusConditionTrue(obj.Status.Conditions, mapping.ConditionSyncConflict))
}

func ingestAndSetPhase(r *replica) error {
	if _, err := r.get(r.ctx(), "o"); err != nil {
		return err
	}
	return r.setPhase(r.ctx(), "o", "Edited")
}

// syncConflict causes a conflict between an update and an external edit. If the callback is not
// nil, it runs after the update has removed its write intent.
func syncConflict(t *testing.T, between func(a, b *replica) error) {
	t.Helper()
	r, other, _ := newReplicaPair(t)
	lost := loseToEdit(t, r)
	if between != nil {
		if err := between(r, other); err != nil {
			t.Fatal(err)
		}
	}
	lost.dropped.release()
	lost.requireReported(t, r)
}

// lostUpdate is an update that has lost to an external edit and has removed its write intent. It is
// paused at the gate "dropped".
type lostUpdate struct {
	baseVersion, winningCID string
	dropped                 *gate
	result                  <-chan result
}

func loseToEdit(t *testing.T, r *replica) lostUpdate {
	t.Helper()
	before, _ := r.storedView("o")
	put := r.gates.stop("update.before-put")
	w1 := start(func() (*widget, error) { return r.update(r.ctx(), "o", before.ResourceVersion, public("ours", "w1")) })
	put.reached(t)
	r.repo.editExternally(recordKey("o"), widgetRecord("theirs"))
	edit, err := r.repo.GetRecord(withActor(t.Context(), externalActor), recordKey("o"))
	require.NoError(t, err)
	dropped := r.gates.stop("update.dropped")
	put.release()
	dropped.reached(t)
	return lostUpdate{baseVersion: before.ResourceVersion, winningCID: edit.CID, dropped: dropped, result: w1}
}

// requireReported checks the update's error and the condition, and that the next write clears the condition.
func (l lostUpdate) requireReported(t *testing.T, r *replica) {
	t.Helper()
	if res := awaitResult(t, "the update", l.result); !apierrors.IsConflict(res.err) {
		t.Fatalf("update returned %v, want 409", res.err)
	}
	obj, _ := r.storedView("o")
	c := meta.FindStatusCondition(obj.Status.Conditions, mapping.ConditionSyncConflict)
	switch {
	case obj.Spec.Text != "theirs" || hasLabels(obj, "w1"):
		t.Errorf("view = %+v, want no effect from the refused write", obj)
	case c == nil || c.Status != metav1.ConditionTrue || c.Reason != "RecordWon":
		t.Errorf("SyncConflict = %+v, want True with reason RecordWon", c)
	case !strings.Contains(c.Message, l.winningCID) || !strings.Contains(c.Message, l.baseVersion):
		t.Errorf("%q does not name the winning cid %s and the losing resourceVersion %s", c.Message, l.winningCID, l.baseVersion)
	}
	if _, err := r.update(r.ctx(), "o", "", public("again", "w2")); err != nil {
		t.Fatal(err)
	}
	if obj, _ := converged(t, "o", r); meta.IsStatusConditionTrue(obj.Status.Conditions, mapping.ConditionSyncConflict) {
		t.Error("SyncConflict is still True after a successful write")
	}
}

// In this test, another client edits a record just before an update writes it. Both write the same
// declaration, so the update must succeed without a conflict.
func TestSameEditIsNoConflict(t *testing.T) {
	r, _, _ := newReplicaPair(t)
	put := r.gates.stop("update.before-put")
	w := start(func() (*widget, error) { return r.update(r.ctx(), "o", "", public("ours", "w1")) })
	put.reached(t)
	r.repo.editExternally(recordKey("o"), widgetRecord("ours"))
	put.release()
	if res := awaitResult(t, "the update", w); res.err != nil {
		t.Fatal(res.err)
	}
	obj, _ := converged(t, "o", r)
	if obj.Spec.Text != "ours" || !hasLabels(obj, "w1") || meta.IsStatusConditionTrue(obj.Status.Conditions, mapping.ConditionSyncConflict) {
		t.Errorf("view = %+v, want the write's text and label, and no SyncConflict", obj)
	}
}

// The publisher repeats a write that loses to an edit, and no client's change is rejected.
func TestLostPublicationIsNoConflict(t *testing.T) {
	r := newReplicaWithObject(t)
	require.NoError(t, r.setPhase(r.ctx(), "o", "Running"))
	r.repo.editExternally(recordKey("o"), widgetRecord("theirs"))
	require.ErrorIs(t, r.store.publishOne(r.ctx(), r.ref("o"), false), ErrBusy)
	r.publish(t)

	checkInSync(t, r, "Running")
	obj, _ := r.storedView("o")
	require.Equal(t, "theirs", obj.Spec.Text)
	require.Nil(t, meta.FindStatusCondition(obj.Status.Conditions, mapping.ConditionSyncConflict))
}
