package provision

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestTheWaitForServicesIgnoresTheResultBeforeARestart(t *testing.T) {
	t.Parallel()
	for result, want := range map[metav1.ConditionStatus]string{metav1.ConditionTrue: "^<nil>$", metav1.ConditionFalse: "do not work: after$"} {
		var reads atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			cc := &v1alpha1.ComputeContract{Spec: v1alpha1.ComputeContractSpec{Checks: []v1alpha1.Check{{}}, RestartToken: "again"}}
			health := metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: metav1.ConditionTrue}
			if reads.Add(1) > 1 {
				cc.Status.ChecksDigest, health.Status, health.Message = compute.ChecksDigest(&cc.Spec), result, "after"
			}
			cc.Status.Conditions = []metav1.Condition{health}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(cc)
		}))
		t.Cleanup(server.Close)
		c, err := client.New(&rest.Config{Host: server.URL})
		require.NoError(t, err)
		require.Regexp(t, want, fmt.Sprint(AwaitServices(t.Context(), c, "web")))
		require.EqualValues(t, 2, reads.Load())
	}
}
