package simulation

import (
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

// This file contains every exception to the invariants in chain_invariants_test.go. Each exception
// applies only if faults have destroyed the evidence that the controllers rely on.
//
//	L1 If neither the repository nor any store still knows of a guest, the host deletes the guest
//	   after its notice period.
//	L2 If the repository has lost the award, a request can get a second guest. This happens only
//	   if the request now runs in a different store, which did not record the first guest.
//	L3 The server detects a rollback of the repository by two signs. Either the revision has
//	   decreased, or the award of one of the deployment's guests is missing or changed. Without
//	   a sign, the server mistakes the rollback for an edit or a deletion.
//	L4 After a store is restored, a private deployment's finished request can run again.
//	L5 A guest powers off, and the host's repository loses the receipt that reports this. The
//	   replace policy then treats the guest as failed.
//	L6 A contract's guest no longer exists. The host has also lost the receipt, or the
//	   ComputeOffer that wrote the receipt. The contract then waits until a user stages it.
//	L7 A guest's disk is lost, and the store is restored from a backup. If the backup predates the
//	   first login to the guest, the contract makes another attempt.
//	L8 A store is restored to a time before a replacement, and an operator releases the new guest as
//	   an orphan while the old guest still runs. The award does not show which edit it served, so
//	   the policy OnChange replaces the old guest again.

// diskFacts tracks how faults have affected the evidence that a guest exists.
type diskFacts struct {
	awardLost, forgotten, exitLost bool
	// The store field identifies the store that was in use when the guest received its user data. A
	// restored store counts as a different store.
	store int
	// Several guests can use the same disk in turn. The next three fields are set only for the
	// disk's first guest. The field "promised" is the latest keptUntil time in any receipt for the
	// disk. The field "discarded" is true if the host has chosen to delete the disk.
	promised             time.Time
	destroyed, discarded bool
}

// requestFacts tracks how rollbacks of the repository have affected a request for a guest.
type requestFacts struct {
	// The field "erased" is true if a rollback removed the request from the deployment's record.
	// The field "revived" is true if a rollback put the request back.
	erased, revived bool
	// The field "exposed" is true if a rollback erased the request but left the deployment's awards
	// intact. The server cannot detect such a rollback.
	exposed bool
	// editedAway is true once a server has mistaken the rollback for a user's edit, and so
	// considers the request removed.
	editedAway bool
}

// declares reports whether a repository requests a guest with the given user data.
func (c *chain) declares(repository records, userData string) bool {
	contracts, _ := ptr.Deref(repository[recordKey(c.requests[userData].deployment)], atproto.Record{}).Value["contracts"].([]any)
	return slices.ContainsFunc(contracts, func(item any) bool {
		declared := item.(map[string]any)
		return declared["userData"] == userData && declared["state"] == "requested"
	})
}

// noteLostEvidence is called after a restore. It updates the diskFacts of every guest and the
// requestFacts of every request. The argument is the content of the repository before the restore.
func (c *chain) noteLostEvidence(previous records) {
	for _, g := range c.disks {
		g.awardLost = g.awardLost || c.awardMissing(g.award)
		g.forgotten = g.forgotten || c.onlyHostKnows(g)
	}
	for userData, r := range c.requests {
		was, is := c.declares(previous, userData), c.declares(c.alice.current(), userData)
		r.erased, r.revived = !is && (was || r.erased), is && (!was || r.revived)
		r.exposed = r.erased && !c.missesAward(r.deployment)
	}
}

func (c *chain) awardMissing(award string) bool {
	record := c.alice.current()[recovery.AwardKey(award)]
	return record == nil || record.Value["bid"] == nil // Without a bid, the record only closes the rfp.
}

// missesAward reports whether a deployment uses a guest whose award is missing or changed.
func (c *chain) missesAward(name string) bool {
	for _, s := range c.sites {
		for _, cc := range s.contracts.items {
			used := (cc.Status.Receipt != nil || cc.Status.AuthorityID != "") && cc.Status.Attempt.ClosedAt == nil && !lifecycle.Finished(cc)
			if v := s.views[name]; used && v != nil && v.Tracks(cc) {
				subject := recovery.SubjectIn(c.alice.current()[recovery.AwardKey(keyOf(cc))])
				if subject == nil || cc.Status.Receipt != nil && *subject != *cc.Status.Attempt.Subject {
					return true
				}
			}
		}
	}
	return false
}

// noteIngested applies exception L3 to the requests of a deployment. It is called when a server
// updates the deployment from its record, and the server has not detected a rollback.
func (c *chain) noteIngested(name string) {
	for _, r := range c.requests {
		if r.deployment != name {
			continue
		}
		if r.editedAway = r.editedAway || r.exposed; r.revived {
			r.guests = slices.DeleteFunc(r.guests, func(g *disk) bool { return g.awardLost || c.withdrawn(r) || r.editedAway })
		}
	}
}

func (c *chain) onlyHostKnows(g *disk) bool {
	return c.awardMissing(g.award) && c.manager(g.award) == nil
}

// mayBeDeleted reports whether exception L1 or L3 permits deleting the guest.
func (c *chain) mayBeDeleted(g *disk) bool {
	noticed, _ := g.receipt()["endsAt"].(string)
	return g.forgotten && noticed != "" && noticed <= c.now.Format(time.RFC3339) ||
		slices.ContainsFunc(c.purposes(g), func(r *userRequest) bool { return r.editedAway })
}

// mayRunAgain reports whether exception L2, L4, L5, L7 or L8 permits a second guest for the same
// request.
func (c *chain) mayRunAgain(earlier, next *disk) bool {
	if earlier.exitLost && c.requests[next.userData].renews {
		return true
	}
	const uidLength = 36 // an award's key begins with the UID of its contract
	retried := earlier.broken && earlier.award != "" && strings.HasPrefix(next.award, earlier.award[:uidLength])
	r := c.requests[next.userData]
	replacesAgain := r.renews && c.revoked[earlier.award] != 0 && c.predecessorRuns(r)
	return earlier.store != next.store && (earlier.awardLost || retried || replacesAgain || isPrivate(r.deployment) && !earlier.runs())
}

// predecessorRuns reports whether a guest runs for an earlier request of the same contract.
func (c *chain) predecessorRuns(r *userRequest) bool {
	return slices.ContainsFunc(c.running(), func(g *disk) bool {
		old := c.requests[g.userData]
		return old != nil && old.deployment == r.deployment && old.contract == r.contract && old.sequence < r.sequence
	})
}

func (c *chain) noteLostReceipts() {
	for _, g := range c.disks {
		g.exitLost = g.exitLost || g.exitCode != nil && g.receipt()["state"] != "ended"
	}
}

// awaitsLostReceipt reports whether exception L6 applies to a deployment. It does not check whether
// the guest is still running, because checkUsable checks all running guests.
func (s *site) awaitsLostReceipt(v *view) bool {
	return slices.ContainsFunc(controllerCache{s}.ContractsOf(v.UID), func(cc *contract) bool {
		mayHoldData := cc.Status.Receipt != nil || cc.Status.AuthorityID != ""
		return mayHoldData && !slices.ContainsFunc(s.centers, func(h *center) bool {
			receipt := h.pds.current()[bidKey(cc.Status.Attempt.RFP.URI)]
			return receipt != nil && receipt.Value["claimant"] == string(h.offer.UID)
		})
	})
}
