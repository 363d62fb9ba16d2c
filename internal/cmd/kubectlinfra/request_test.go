package kubectlinfra

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The test acts as the controller, which sees a release either before or after the request that follows it.
func testRequestDuringARelease(t *testing.T, p plugin) {
	const name, refusal = "releasing", "is being released, which a request does not cancel"
	report := func(phase v1alpha1.ContractPhase) {
		generation := p.get(t, name).Generation
		p.observe(t, name, func(s *v1alpha1.InfraStatus) {
			s.ObservedGeneration, s.Contracts = generation, []v1alpha1.ContractStatus{{Name: "vm", Phase: phase}}
		})
	}
	requestAfterRelease := func(seen v1alpha1.ContractPhase) result {
		p.run(t, "release", name)
		done := make(chan result, 1)
		go func() { done <- p.do(t.Context(), "request", name) }()
		testwait.Until(t, "the request", func() error {
			if state := p.get(t, name).Spec.Contracts[0].State; state != v1alpha1.ContractRequested {
				return fmt.Errorf("the state is %s", state)
			}
			return nil
		})
		report(seen)
		return <-done
	}
	p.create(t, name, v1alpha1.Contract{Name: "vm", State: v1alpha1.ContractRequested})
	report(v1alpha1.ContractPhaseDeployed)

	inTime := requestAfterRelease(v1alpha1.ContractPhaseDeployed)
	require.Zero(t, inTime.code, inTime.err)
	require.Empty(t, inTime.err)
	late := requestAfterRelease(v1alpha1.ContractPhaseReleasing)
	require.Equal(t, 1, late.code)
	require.Contains(t, late.err, refusal)

	p.run(t, "release", name)
	p.refuses(t, refusal, "request "+name)
	require.Equal(t, v1alpha1.ContractReleased, p.get(t, name).Spec.Contracts[0].State)
}
