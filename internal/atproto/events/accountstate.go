package events

import (
	"errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// outagePolls is the number of consecutive failed polls after which subscribers are told.
const outagePolls = 3

// accountState is what the polls of an account have shown.
type accountState struct {
	// inactive means that the account is inactive, and missing means that it is not on this PDS.
	inactive, missing bool
	// failures counts the consecutive polls without an answer. The field outage is true if the
	// subscribers have been told about them.
	failures int
	outage   bool
}

func (a *accountState) unserved() bool { return a.inactive || a.missing }

// report infers the account's state from err, which is the result of a poll. It delivers an event
// if the state has changed.
func (a *accountState) report(u *hub, did string, err error) {
	now := accountState{inactive: errors.Is(err, atproto.ErrRepoInactive), missing: errors.Is(err, atproto.ErrRepoNotFound)}
	if err != nil && !now.unserved() {
		a.reportFailure(u, did)
		return
	}
	switch {
	case now.inactive && !a.inactive:
		u.deliver(Event{Kind: Account, DID: did, Status: "inactive"})
	case now.missing && !a.missing:
		u.deliver(Event{Kind: Identity, DID: did}) // the account may have moved
	case err == nil && a.unserved():
		u.deliver(Event{Kind: Account, DID: did, Active: true})
	case a.outage:
		u.deliver(Event{Kind: Gap, DID: did, Reason: "the repository can be polled again"})
	}
	*a = now
}

// reportFailure delivers a Gap if polls keep failing while the source counts as connected. The
// subscribers then read the repository, and notice the outage.
func (a *accountState) reportFailure(u *hub, did string) {
	a.failures++
	if a.failures >= outagePolls && !a.outage && u.isConnected() {
		a.outage = true
		u.deliver(Event{Kind: Gap, DID: did, Reason: "the repository cannot be polled"})
	}
}
