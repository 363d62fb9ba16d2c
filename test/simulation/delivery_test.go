package simulation

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest whose replies are lost outlives the ready timeout and a restart of the requester, and
// no other bidder is asked.
func TestLostReplyKeepsTheGuest(t *testing.T) {
	m := newCase(t, 1, "ines.test")
	m.addHost("ines.test", 0)
	a := m.askers[0]
	m.deaf = true
	name := a.request(&v1alpha1.ComputeContractSpec{UserData: canary}).Name
	m.calm(time.Minute)
	a.controllers[0].start()
	m.calm(time.Hour)
	m.contract(name, v1alpha1.ComputeRequesting)
	m.deaf = false
	m.calm(2 * time.Minute)
	m.contract(name, v1alpha1.ComputeHeld)
	if len(m.guests) != 1 || !m.guests[0].runs {
		t.Errorf("got %d guests, first running: %t; want one running guest", len(m.guests), m.guests[0].runs)
	}
}
