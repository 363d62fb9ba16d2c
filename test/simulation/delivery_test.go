package simulation

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// In this test, a guest's replies to the requester get lost for an hour. During that time, the
// requester restarts and the ready timeout expires. The guest must keep running, and the requester
// must not rent a second guest from another bidder.
func TestLostReplyKeepsTheGuest(t *testing.T) {
	t.Parallel()
	m := newCase(t, 1, "ines.test")
	m.addHost("ines.test", 0)
	a := m.requesters[0]
	m.dropGuestReplies = true
	name := a.request(&v1alpha1.ComputeContractSpec{UserData: canary}).Name
	m.runFor(time.Minute)
	a.controllers[0].start()
	m.runFor(time.Hour)
	m.contract(name, v1alpha1.ComputeRequesting)
	m.dropGuestReplies = false
	m.runFor(2 * time.Minute)
	m.contract(name, v1alpha1.ComputeHeld)
	if len(m.guests) != 1 || !m.guests[0].runs {
		t.Errorf("got %d guests, first running: %t; want one running guest", len(m.guests), m.guests[0].runs)
	}
}
