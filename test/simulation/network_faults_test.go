package simulation

import (
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// networkFault is a fault that has begun.
type networkFault struct {
	// The fields tenantReason and hostReason are the reasons of the problems that name the failed service on
	// each side. They are empty if no service has failed, so that the fault may only delay things.
	tenantReason, hostReason string
	// end ends the fault. It is nil for a move or a rotation, which last.
	end func()
}

// networkFaults contains the functions that begin a fault of an account. The directory is listed
// twice, because most other faults do harm only together with its outage.
var networkFaults = []func(*internet, *pds) networkFault{
	(*internet).stopDirectory, (*internet).stopDirectory, (*internet).moveSilently, (*internet).refuseStreams,
	(*internet).omitAccount, (*internet).rotateKey, (*internet).deactivate,
}

func (n *internet) stopDirectory(*pds) networkFault {
	state := choose(n.chain, directoryFails, directoryHangs)
	n.chain.note("the directory %s", state)
	n.change(func() { n.directory = state })
	return networkFault{v1alpha1.ReasonDirectoryUnavailable, v1alpha1.ReasonDirectoryUnavailable, func() {
		n.change(func() { n.directory = directoryWorks })
	}}
}

func (n *internet) moveSilently(account *pds) networkFault {
	n.move(account, n.chain.oneIn(2))
	return networkFault{}
}

// move moves an account to a new PDS. The old PDS sends no event. It is gone, or keeps serving the
// repository as it was.
func (n *internet) move(account *pds, gone bool) {
	n.chain.note("%s moves, and its old PDS is gone: %t", account.did, gone)
	n.change(func() {
		old := n.current[account.did]
		n.newHome(old.repo.Current()).inactive = old.inactive
		if old.gone = gone; gone {
			n.disconnect(old.host)
		}
	})
}

// refuseStreams refuses the firehose of an account's PDS, and sometimes also the Jetstream.
func (n *internet) refuseStreams(account *pds) networkFault {
	jetstream := n.chain.oneIn(2)
	n.chain.note("the firehose of %s is refused, and the Jetstream: %t", account.did, jetstream)
	n.change(func() {
		n.refused[account.did] = true
		n.disconnect(n.current[account.did].host)
		if jetstream {
			n.refused[jetstreamHost] = true
			n.disconnect(jetstreamHost)
		}
	})
	return networkFault{end: func() { n.change(func() { clear(n.refused) }) }}
}

func (n *internet) omitAccount(account *pds) networkFault {
	n.chain.note("the streams omit %s", account.did)
	n.change(func() { n.omitted[account.did] = true })
	return networkFault{end: func() { n.change(func() { clear(n.omitted) }) }}
}

// rotateKey gives an account another signing key, with or without an event.
func (n *internet) rotateKey(account *pds) networkFault {
	announced := n.chain.oneIn(2)
	n.chain.note("%s rotates its key, with an event: %t", account.did, announced)
	n.change(func() {
		h := n.current[account.did]
		if announced {
			h.publish(firehose.Identity(h.did, "handle.invalid"))
		}
		h.signWithNewKey(h.repo.Current())
	})
	return networkFault{}
}

// deactivate makes an account inactive. Its own installation can then neither read nor write it.
func (n *internet) deactivate(account *pds) networkFault {
	setStatus := func(status string) {
		n.change(func() {
			h := n.current[account.did]
			h.inactive = status != ""
			h.publish(firehose.Account(h.did, status))
		})
		account.setDown(status != "")
	}
	n.chain.note("%s is deactivated", account.did)
	setStatus("deactivated")
	f := networkFault{tenantReason: v1alpha1.ReasonPeerInactive, end: func() { setStatus("") }}
	if account == n.chain.alice {
		f.tenantReason, f.hostReason = reasonOwnPDS, v1alpha1.ReasonPeerInactive
	}
	return f
}

// String implements fmt.Stringer.
func (f networkFault) String() string { return fmt.Sprintf("%q or %q", f.tenantReason, f.hostReason) }
