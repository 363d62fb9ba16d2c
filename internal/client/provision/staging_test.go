package provision

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestStagingWaitsOnlyIfTheControllerCouldMissIt(t *testing.T) {
	t.Parallel()
	// The server reports no progress, as if the controller did not run.
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)

	for name, test := range map[string]struct {
		phase              v1alpha1.ContractPhase
		observedGeneration int64
		waits              bool
	}{
		"a running guest":           {v1alpha1.ContractPhaseDeployed, 1, true},
		"a pending request":         {v1alpha1.ContractPhaseRequesting, 1, true},
		"a failed contract":         {v1alpha1.ContractPhaseFailed, 1, true},
		"a status from the record":  {v1alpha1.ContractPhaseDeployed, 0, true},
		"the staging was observed":  {v1alpha1.ContractPhaseReleasing, 2, false},
		"the contract had no guest": {v1alpha1.ContractPhaseStaged, 1, false},
		"the contract has no phase": {"", 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", Generation: 2}}
			infra.Status.ObservedGeneration = test.observedGeneration
			infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "front", Phase: test.phase}, {Name: "unselected", Phase: v1alpha1.ContractPhaseDeployed}}
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()

			err := AwaitStateObserved(ctx, c, view.AsDeployment(infra), []string{"front"})
			if test.waits {
				require.ErrorContains(t, err, "check that the API server and the controller run")
			} else {
				require.NoError(t, err)
			}
		})
	}
}
