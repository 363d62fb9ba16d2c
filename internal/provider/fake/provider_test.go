package fake

import (
	"fmt"
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

func TestContract(t *testing.T) { providertest.Run(t, harness) }

func TestKeepContract(t *testing.T) { providertest.RunKeep(t, harness) }

func harness(*testing.T) providertest.Harness {
	p := &Provider{}
	return providertest.Harness{
		Provider:  func() provider.Provider { return p },
		InMemory:  true,
		Inventory: func() (guests, others []string) { return p.Guests(), nil },
		Disks: func() []string {
			names := p.Guests()
			for _, disk := range p.KeptDisks() {
				names = append(names, idOf(disk.Ref, disk.Plan.Guests[0].Name))
			}
			for i, name := range names {
				names[i] = fmt.Sprint(name, " ", p.Creations()[name])
			}
			return names
		},
		PowerOff: func(_ provider.Ref, guest string) {
			p.Change(guest, func(g *v1alpha1.GuestStatus) { g.Phase = v1alpha1.GuestEnded })
		},
		Stop: func(_ provider.Ref, guest string) {
			p.Change(guest, func(g *v1alpha1.GuestStatus) { g.Phase = v1alpha1.GuestLost })
		},
	}
}
