package repostore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/workqueue"
)

const phaseMoving = "Moving"

func (widgetMapper) InTransition(obj runtime.Object) bool {
	return obj.(*widget).Status.Phase == phaseMoving
}

// delayRecorder is a fake queue that only remembers the last delay.
type delayRecorder struct {
	workqueue.TypedRateLimitingInterface[item]
	delay time.Duration
}

func (q *delayRecorder) AddAfter(_ item, d time.Duration) { q.delay = d }
func (q *delayRecorder) Forget(item)                      { q.delay = 0 }

func TestTransitionalPhaseIsPublishedOnlyIfItLasts(t *testing.T) {
	r := newReplicaWithObject(t)
	defer r.hub.unpublished.Begin()()
	it, queue := item{r.store, r.ref("o")}, &delayRecorder{}
	change := func(phase string, ago time.Duration) string {
		require.NoError(t, r.setPhase(r.ctx(), "o", phase))
		r.hub.unpublished.Add(it, r.hub.clock.Now().Add(-ago))
		r.hub.publishItem(r.ctx(), queue, it)
		return r.phaseIn("o")
	}
	require.Empty(t, change(phaseMoving, 20*time.Second))
	require.Positive(t, queue.delay)
	require.LessOrEqual(t, queue.delay, transitionDelay-20*time.Second)
	require.Equal(t, "Done", change("Done", 0))
	require.Equal(t, phaseMoving, change(phaseMoving, transitionDelay))
	require.Zero(t, queue.delay)
}
