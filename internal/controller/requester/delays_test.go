package requester

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestPollsForBids(t *testing.T) {
	for name, c := range map[string]struct {
		bidders []string
		polls   bool
	}{
		"few bidders":      {[]string{ann, ben, eve}, true},
		"too many bidders": {[]string{ann, ben, eve, "did:web:joe.test"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newScenarioEnv(newScenario(t, &v1alpha1.ComputeContractSpec{}, c.bidders...))
			w.r.Poller = &market.Poller[Key]{}
			requeueAt, err := w.r.Reconcile(t.Context(), Key{Name: w.s.Contract.Name})
			require.NoError(t, err)
			require.NotEmpty(t, w.repo.records, "the rfp is written")
			require.Equal(t, c.polls, requeueAt.Sub(start) < time.Second, "requeued after %s", requeueAt.Sub(start))
		})
	}
}
