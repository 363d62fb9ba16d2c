package fake

import (
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// What tests rely on keeps to the contract of the true ones.
func TestContract(t *testing.T) {
	providertest.Run(t, func(*testing.T) providertest.Harness {
		p := &Provider{}
		return providertest.Harness{
			Provider:  func() provider.Provider { return p },
			InMemory:  true,
			Inventory: func() (guests, others []string) { return p.Guests(), nil },
			PowerOff: func(_ provider.Ref, guest string) {
				p.Change(guest, func(g *v1alpha1.GuestStatus) { g.Phase = v1alpha1.GuestEnded })
			},
			Stop: func(_ provider.Ref, guest string) {
				p.Change(guest, func(g *v1alpha1.GuestStatus) { g.Phase = v1alpha1.GuestLost })
			},
		}
	})
}
