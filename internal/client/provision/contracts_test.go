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

func TestARequestWaitsUntilTheControllerHasForgottenAnUnknownGuest(t *testing.T) {
	t.Parallel()
	// The server reports no progress, as if the controller did not run.
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)

	for name, test := range map[string]struct {
		change func(*v1alpha1.Infra)
		waits  bool
	}{
		"the staging is not seen yet": {func(*v1alpha1.Infra) {}, true},
		"the staging was seen":        {func(i *v1alpha1.Infra) { i.Status.ObservedGeneration = 2 }, false},
		"the contract is not staged":  {func(i *v1alpha1.Infra) { i.Spec.Contracts[0].State = v1alpha1.ContractRequested }, false},
		"nothing is on hold":          {func(i *v1alpha1.Infra) { i.Status.Conditions = nil }, false},
		"the guest is known":          {func(i *v1alpha1.Infra) { i.Status.Requests = []v1alpha1.ContractRequest{{Contract: "front"}} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", Generation: 2}}
			infra.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractStaged}}
			infra.Status.ObservedGeneration = 1
			infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "front", Phase: v1alpha1.ContractPhaseDeployed}}
			infra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionOnHold, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonUnknownGuest}}
			test.change(infra)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()

			err := CheckRequestable(ctx, c, view.AsDeployment(infra), []string{"front"})
			if test.waits {
				require.ErrorContains(t, err, "is not Staged yet")
			} else {
				require.NoError(t, err)
			}
		})
	}
}
