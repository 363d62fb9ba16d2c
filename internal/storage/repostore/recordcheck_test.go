package repostore

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// labelAndWarn sets a label, and returns the warnings of that write.
func labelAndWarn(t *testing.T, r *replica, label string) (*widget, []string) {
	t.Helper()
	got := &warnings{}
	obj, err := r.label(warning.WithWarningRecorder(r.ctx(), got), "o", label)
	require.NoError(t, err)
	require.True(t, hasLabels(obj, label))
	return obj, got.all
}

// The reference PDS does not check the swap of a put that changes nothing.
func TestOutdatedUpdateFailsAlthoughItEqualsTheEdit(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	before, _ := r.storedView("o")
	r.repo.editExternally(recordKey("o"), widgetRecord("theirs"))
	_, err := r.update(r.ctx(), "o", before.ResourceVersion, public("theirs", "l"))
	require.True(t, apierrors.IsConflict(err), "got %v, want 409", err)
}

func TestUpdateReadsItsRecordOnlyWithoutASwap(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.repo.resetCounts()
	_, err := r.update(r.ctx(), "o", "", public("new", "swapped"))
	require.NoError(t, err)
	_, err = r.label(TrustView(r.ctx()), "o", "trusted")
	require.NoError(t, err)
	require.Zero(t, r.repo.count("get"))

	_, warned := labelAndWarn(t, r, "checked")
	require.Empty(t, warned)
	require.Equal(t, 1, r.repo.count("get"))
}

func TestUpdateWaitsOnlyOnceForAPDSThatHangs(t *testing.T) {
	t.Parallel()
	r := newWorld(t).replica("A", func(c *HubConfig) { c.CheckTimeout = 50 * time.Millisecond })
	_, err := r.create(r.ctx(), aWidget("o", "ours"))
	require.NoError(t, err)
	var calls atomic.Int32
	r.repo.hook = func(ctx context.Context, _ string, _ atproto.Key) memFault {
		calls.Add(1)
		<-ctx.Done()
		return memFault{err: ctx.Err()}
	}
	for _, label := range []string{"first", "second"} {
		_, warned := labelAndWarn(t, r, label)
		require.Len(t, warned, 1)
		require.Contains(t, warned[0], "the record was not checked")
	}
	require.EqualValues(t, 1, calls.Load())
	require.NoError(t, r.m().state().Err, "a slow PDS must not count as unreachable")
}

func TestUpdatesCheckAgainAfterAnOutageWithoutAnyRead(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.repo.setDown(atproto.ErrUnavailable)
	_, warned := labelAndWarn(t, r, "during")
	require.NotEmpty(t, warned)
	require.True(t, r.m().hasWork())
	require.ErrorIs(t, r.m().retestOutage(r.ctx()), atproto.ErrUnavailable)

	r.repo.setDown(nil)
	r.repo.editExternally(recordKey("o"), widgetRecord("theirs"))
	require.NoError(t, r.m().retestOutage(r.ctx()))
	obj, warned := labelAndWarn(t, r, "after")
	require.Empty(t, warned)
	require.Equal(t, "theirs", obj.Spec.Text)
}

// commitless is a PDS that omits the commit of a put, although its probe has not shown that.
type commitless struct{ atproto.Repo }

func (c commitless) PutRecord(ctx context.Context, key atproto.Key, value map[string]any, swap atproto.Swap) (atproto.PutResult, error) {
	res, err := c.Repo.PutRecord(ctx, key, value, swap)
	res.Commit = nil
	return res, err
}

func TestPutWithoutACommitIsNeverRepeated(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.mount(AccessReadWrite, func(m *MountedRepo) { m.Repo = commitless{r.repo} })
	_, err := r.update(r.ctx(), "o", "", public("new", "l"))
	require.NoError(t, err)
	_, err = r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Text += "+"; return nil })
	require.True(t, apierrors.IsTimeout(err), "got %v, want 504", err)
	require.Equal(t, "new+", r.repo.value(recordKey("o"))["text"])
}

func TestUpdateFailsIfTheEditThatItFoundCannotBeRead(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.repo.editExternally(recordKey("o"), widgetRecord("theirs"))
	r.repo.hook = func(_ context.Context, call string, _ atproto.Key) memFault {
		if call == "prove" {
			return memFault{err: atproto.ErrBadData}
		}
		return memFault{}
	}
	_, err := r.label(r.ctx(), "o", "l")
	require.True(t, apierrors.IsServiceUnavailable(err), "got %v, want 503", err)
}
