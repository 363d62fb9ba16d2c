package infra

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestOnlyTheProgressOfALargeDeploymentIsBatched(t *testing.T) {
	contracts := cache.NewSharedIndexInformer(nil, &v1alpha1.ComputeContract{}, 0, cache.Indexers{indexOwner: byOwner})
	delayOf := func(size int, generation int64) time.Duration {
		delay := time.Duration(-1)
		w := eventHandlers{&informers{computeContracts: contracts}, func(Key) { delay = 0 }, func(_ Key, d time.Duration) { delay = d }}
		was := &v1alpha1.Infra{}
		was.Generation, was.Spec.Contracts = 1, make([]v1alpha1.Contract, size)
		is := was.DeepCopy()
		is.Generation = generation
		w.deployment(was, is)
		return delay
	}
	require.Zero(t, delayOf(batchAbove, 1))
	require.Equal(t, time.Second, delayOf(100, 1))
	require.Zero(t, delayOf(100, 2))
}
