package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The guest powers off while the controller is away, so only its host reports the exit code.
func testLostLog(t *testing.T, p plugin) {
	g := p.dataGuest(t, "unheard")
	job := g.addGuest(t, "job", p.PDS.DID, v1alpha1.DataActive, 1, func(cc *v1alpha1.ComputeContract) { cc.Spec.UserData = "#!/bin/sh\nwork" })
	g.status(t, "job", func(s *v1alpha1.ComputeContractStatus) {
		s.Phase, s.HeldAt, s.ExitCode = v1alpha1.ComputeFailed, new(metav1.Now()), new(int32(3))
		s.Conditions = condition(v1alpha1.ConditionConfigured, metav1.ConditionUnknown, v1alpha1.ReasonUserDataRuns, "")
	})
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Requests, s.Contracts[0].Phase = job, v1alpha1.ContractPhaseFailed
		s.States = entry(v1alpha1.GuestFailed, v1alpha1.VerdictFailed, v1alpha1.ReasonFailed, "", "")
		s.Conditions = condition(model.ConditionStalled, metav1.ConditionTrue, v1alpha1.ReasonFailed, "these contracts have failed: db")
		s.Conditions[0].ObservedGeneration = s.ObservedGeneration
	})
	const lost = "ended before the controller could store its log"
	require.Contains(t, p.do(t.Context(), "logs", g.name).err, lost)
	require.Contains(t, p.do(t.Context(), "wait", g.name, "--timeout=1m").err, lost)

	// The controller stores the log before it reports the result, so this script has printed nothing.
	g.status(t, "job", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionConfigured, metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed, "exit code 3")
	})
	require.NotContains(t, p.do(t.Context(), "logs", g.name).err, lost)
}
