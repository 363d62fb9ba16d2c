package kubectlinfra

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The manual replaces a guest with stage and request, and has no step between them.
func TestStageAndRequestReplaceARunningGuest(t *testing.T) {
	w := newHostWorld(t)
	award := w.deployWithFile("web", true, nil)
	for range 3 {
		w.run(t, "stage", "web")
		staged := w.get(t, "web")
		require.Equal(t, staged.Generation, staged.Status.ObservedGeneration, "stage returned before the controller saw the change")

		w.run(t, "request", "web")
		w.run(t, "wait", "web", "--for=contract/vm=Deployed")
		w.run(t, "ssh", "web", "--", "test ! -e file && touch file")
		next := w.get(t, "web").Status.Guests[0].Award
		require.NotEqual(t, award, next)
		award = next
	}
}

// The status names two guests that the store does not have. The manual ends such a hold for one contract at a time.
func TestAHoldEndsIfItsContractsAreStagedOneAtATime(t *testing.T) {
	w := newHostWorld(t)
	w.offline(func() {
		w.create(t, "web", v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested}, v1alpha1.Contract{Name: "back", State: v1alpha1.ContractRequested})
		w.observe(t, "web", func(s *v1alpha1.InfraStatus) {
			s.Contracts = []v1alpha1.ContractStatus{{Name: "front", Phase: v1alpha1.ContractPhaseDeployed}, {Name: "back", Phase: v1alpha1.ContractPhaseDeployed}}
		})
	})
	w.awaitCondition(t, "web", v1alpha1.ConditionOnHold)

	w.run(t, "stage", "web/front")
	first := w.do(t.Context(), "request", "web/front")
	require.Zero(t, first.code, first.err)
	require.Regexp(t, "^Warning: no guest is requested while infra web is on hold: .* does not manage: back\\.", first.err)
	require.Contains(t, first.err, "`kubectl infra stage infra/web CONTRACT`")

	w.run(t, "stage", "infra/web", "back")
	last := w.do(t.Context(), "request", "web/back")
	require.Zero(t, last.code, last.err)
	require.Empty(t, last.err)

	w.awaitCondition(t, "web", v1alpha1.ConditionReady)
	require.Len(t, w.get(t, "web").Status.Guests, 2)
}

// A request that followed could cancel the staging, so a script must not continue.
func TestStageFailsIfItCannotWaitForTheController(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	infra := &v1alpha1.Infra{}
	infra.Name = "web"
	infra.Generation = 2
	infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "vm", Phase: v1alpha1.ContractPhaseDeployed}}
	f := &factory{warnings: io.Discard}

	require.Regexp(t, "the change is saved.*ask your administrator", f.awaitStaging(t.Context(), c, view.AsDeployment(infra), []string{"vm"}))

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	err = f.awaitStaging(canceled, c, view.AsDeployment(infra), []string{"vm"})
	var stopped *exit
	require.ErrorAs(t, err, &stopped)
	require.Equal(t, interrupted, stopped.code)
	require.Regexp(t, "^interrupted: the change is saved.*run the command again", err.Error())
}

// A deployment that no longer exists has no staging that the controller could miss.
func testDeletedAfterStaging(t *testing.T, p plugin) {
	staged := p.create(t, "staged-and-deleted", contracts("vm")...)
	staged.Status.Contracts = []v1alpha1.ContractStatus{{Name: "vm", Phase: v1alpha1.ContractPhaseDeployed}}
	p.run(t, "delete", staged.Name)
	c, err := client.New(p.Config)
	require.NoError(t, err)

	require.NoError(t, provision.AwaitStateObserved(t.Context(), c, view.AsDeployment(staged), []string{"vm"}))
}
