package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestChangingAnEndedJobWarns(t *testing.T) {
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "batch"}}
	job.Status.Contracts = []v1alpha1.ContractStatus{{Name: "job", Phase: v1alpha1.ContractPhaseReleased}}
	job.Status.EndedAt = new(metav1.Now())
	d := client.AsDeployment(job)
	for _, name := range []string{"stage", "request"} {
		var warnings strings.Builder
		(&contractCommand{verb: verb{name: name}, Streams: Streams{Err: &warnings}}).warn(d, []string{"job"})
		require.Contains(t, warnings.String(), "has ended, so this change has no effect", name)
	}
}
