package client

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAnEndedJobIsNotAdvisedToStage(t *testing.T) {
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "batch"}}
	job.Status.Contracts = []v1alpha1.ContractStatus{{Name: "job", Phase: v1alpha1.ContractPhaseReleased}}
	d := view.AsDeployment(job)
	require.ErrorContains(t, EndedError(d, "job"), "kubectl infra stage", "a job with other contracts to run can request this one again")

	job.Status.EndedAt = new(metav1.Now())
	require.ErrorContains(t, EndedError(d, "job"), "to get a new disk, "+RerunAdvice)
	require.Equal(t, RerunAdvice, DeclaredGuest{d, "job"}.ReplaceAdvice())
}
