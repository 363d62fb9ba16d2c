package client_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest has powered off, but its deployment does not show that yet. The guest must count as
// Stopped only when Start would restart it.
func TestAStoppedGuestCanBeStarted(t *testing.T) {
	job, contracts := client.DeployedPair()
	contracts["a"].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonPoweredOff}}
	for reason, want := range map[string]client.GuestState{"": client.StateStopping, v1alpha1.ReasonPoweredOff: client.StateStopped} {
		job.Status.Guests = []v1alpha1.ContractGuest{{Contract: "a", StopReason: reason}}
		d := view.AsDeployment(job)
		assert.Equal(t, want, client.Summarize(d, false, contracts)[0].State)
		assert.Equal(t, want == client.StateStopped, provision.Start(d, &d.Spec.Contracts[0]) != nil)
	}
}
