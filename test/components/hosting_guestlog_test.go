package components

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A rented guest starts. The controller then restarts, and the guest is stopped, started and
// deleted. The default log must contain one line for the start and one for the end, each with the
// tenant and the size.
func TestStartAndEndAreLoggedOnce(t *testing.T) {
	t.Parallel()
	var log testbinary.Buffer
	w, p := newWorld(t), &fake.Provider{}
	w.log, w.handles = &log, map[string]string{tenant: "alice.test"}
	stop := w.startController("a", p)
	d := newDeployment("web")
	d.Labels = map[string]string{v1alpha1.LabelOffer: "offer"}
	w.create(d)
	w.phase("web", v1alpha1.DeploymentReady)
	stop()

	stop = w.startController("a", p)
	power := func(state string, phase v1alpha1.DeploymentPhase) {
		_, err := w.api.Patch(t.Context(), "web", types.MergePatchType, []byte(`{"spec":{"powerState":"`+state+`"}}`), metav1.PatchOptions{})
		require.NoError(t, err)
		w.phase("web", phase)
	}
	power("Stopped", v1alpha1.DeploymentStopped)
	power("Running", v1alpha1.DeploymentReady)
	w.delete("web")
	stop()

	for _, message := range []string{"Guest started", "Guest ended"} {
		lines := regexp.MustCompile(message+`.*`).FindAllString(log.String(), -1)
		require.Len(t, lines, 1, log.String())
		require.Contains(t, lines[0], `handle="alice.test" tenant="`+tenant+`" cpu="1" memory="1Gi" storage="10Gi"`)
	}
}
