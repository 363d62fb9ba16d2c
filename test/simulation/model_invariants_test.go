package simulation

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

type contract = v1alpha1.ComputeContract

// canary is put into every field that must never appear in a record.
const canary = "CANARY"

// invariants checks the following rules in every schedule:
//
//	M1 A requester writes a record in only two cases: a contract's status already specifies that
//	   record, or the record closes a request that has no guest. The requester never releases a
//	   running orphan, and never overwrites a release. It configures a guest only after it has
//	   accepted the guest's receipt.
//	M2 An installation creates at most one guest per award. Installations that share an account
//	   also create at most one in total, unless the account's records were edited by hand or
//	   restored. No two guests run the same contract. A finished contract has no running guest and
//	   gets no new one. A contract is exempt from that last rule if its status reports an
//	   unconfirmed release or a divergence from the repository.
//	M3 A bidder ends a guest only in these cases:
//	   - The guest was released, has powered off or is broken.
//	   - The requester's repository was unreadable for the offer's keepUnreachable period.
//	   - The heartbeat has expired, and the requester has had a day to renew it.
//	M4 Each guest is created for one contract, and only that contract configures it. No contract
//	   accepts a guest at a private address. No record contains a guest's configuration.
//	M5 An accepted bid or receipt matches the record with the stated CID. It also refers to the
//	   current attempt's rfp and bid.
//	M6 All of these rules hold with any clock skew.
//	M7 After the faults stop, no request is stuck and no guest is leaked. See model.checkRecovery.
type invariants struct {
	*world
	// A contract's status determines which records the requester may write. decidedCIDs contains
	// the CIDs of those records.
	decidedCIDs map[string]bool
	// seen contains every record that has ever existed, by CID.
	seen map[string]*atproto.Record
	// The set named "released" contains the URI of each rfp whose award was released.
	released map[string]bool
	// This set contains the keys of the awards that may be released. A release is permitted if a
	// user has asked for it, or if the contract's status marks the attempt as closed.
	instructed map[string]bool
	// ended contains the guests that powered off or broke.
	ended map[*machine]bool
	// Both maps hold timestamps. heardAt maps an rfp's URI to the last time that the requester was
	// reachable. The requester counts as reachable if its heartbeat and its award can be read, and
	// the award is not released. The map "heartbeats" maps a heartbeat's CID to the time when the
	// heartbeat was written.
	heardAt, heartbeats map[string]time.Time
	// The set "tampered" contains the accounts whose records were edited by hand. The set
	// "restored" contains the accounts that were restored from a backup.
	tampered, restored map[string]bool
}

func newInvariants(w *world) *invariants {
	return &invariants{
		world: w, decidedCIDs: map[string]bool{}, seen: map[string]*atproto.Record{}, released: map[string]bool{},
		ended: map[*machine]bool{}, heardAt: map[string]time.Time{}, heartbeats: map[string]time.Time{},
		tampered: map[string]bool{}, restored: map[string]bool{}, instructed: map[string]bool{},
	}
}

func decode[T any, P interface {
	*T
	market.Typed
}](collection string, r *atproto.Record) P {
	if r == nil {
		return nil
	}
	v, err := market.Decode[T, P](collection, r)
	if err != nil {
		return nil
	}
	return v
}

// record tracks a new record, regardless of who wrote it.
func (l *invariants) record(a *account, key atproto.Key, r *atproto.Record) {
	l.seen[r.CID] = r
	switch key.Collection {
	case lexicons.MarketAward:
		if v := decode[socialweb.MarketAward](key.Collection, r); v != nil && v.Release != nil {
			l.released[market.URI(a.did, atproto.Key{Collection: lexicons.MarketRFP, RKey: key.RKey})] = true
		}
	case lexicons.MarketRequester:
		if _, known := l.heartbeats[r.CID]; !known {
			l.heartbeats[r.CID] = l.now
		}
	}
}

// checkWrite checks a record that a controller is about to write.
func (l *invariants) checkWrite(a *account, key atproto.Key, r *atproto.Record) {
	if text, _ := json.Marshal(r.Value); strings.Contains(string(text), canary) {
		l.fail("M4: %s contains the guest's configuration: %s", key.Path(), text)
	}
	if key.Collection == lexicons.MarketAward {
		if old := decode[socialweb.MarketAward](key.Collection, a.current()[key]); old != nil && old.Release != nil {
			l.fail("M1: the release of %s is overwritten", key.RKey)
		}
	}
	if key.Collection != lexicons.MarketRFP && key.Collection != lexicons.MarketAward || l.decidedCIDs[r.CID] {
		return
	}
	award := decode[socialweb.MarketAward](lexicons.MarketAward, r)
	if key.Collection != lexicons.MarketAward || award.Release == nil {
		l.fail("M1: no status has decided %s: %v", key.Path(), r.Value)
	}
	if l.instructed[key.RKey] {
		return
	}
	for _, r := range l.requesters {
		if c := r.held(key.RKey); c != nil && !l.tampered[a.did] {
			l.fail("M1: the award of %s is released in phase %s", c.Name, c.Status.Phase)
		}
	}
	for _, g := range l.guests {
		if g.runs && requestKey(g.rfpURI).RKey == key.RKey && !l.hostLostRecords(g) && !l.released[g.rfpURI] {
			l.fail("M1: orphan %s is released without an instruction", g.address)
		}
	}
}

// mayLeaveGuest reports whether a finished contract's guest may still be running, according to the
// contract's status.
func mayLeaveGuest(c *contract) bool {
	return strings.Contains(c.Status.Message, "has not confirmed") || meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionDiverged)
}

// checkStatus checks an update of a contract's status. It also notes which records the new status
// allows the requester to write.
func (l *invariants) checkStatus(a *requesterSite, was, is *contract) {
	records, err := requester.RecordsOf(is)
	if err != nil {
		l.fail("%v", err)
	}
	for _, r := range records {
		l.decidedCIDs[r.CID] = true
	}
	at := is.Status.Attempt
	if at == nil {
		return
	}
	if at.ClosedAt != nil {
		l.instructed[keyOf(is)] = true
	}
	if b := at.Bid; b != nil {
		if bid := decode[socialweb.MarketBid](lexicons.MarketBid, l.seen[b.CID]); bid == nil || bid.Rfp.Cid != at.RFP.CID || bid.Rfp.Uri != at.RFP.URI {
			l.fail("M5: %s accepts a bid for another rfp: %+v", is.Name, bid)
		}
	}
	switch {
	case is.Status.Receipt == nil:
	case was.Status.Receipt == nil:
		l.checkReceipt(a, is)
	case !slices.Equal(is.Status.Endpoints, was.Status.Endpoints) || !slices.Equal(is.Status.SSHHostKeys, was.Status.SSHHostKeys):
		l.fail("M1: %s is at %v, and was accepted at %v", is.Name, is.Status.Endpoints, was.Status.Endpoints)
	}
	if is.Status.Phase.Finished() && !mayLeaveGuest(is) {
		for _, g := range l.guests {
			if g.rfpURI == at.RFP.URI && g.runs && !l.hostLostRecords(g) && !l.forged(g) {
				l.fail("M2: %s is %s and its guest %s runs", is.Name, is.Status.Phase, g.address)
			}
		}
	}
}

func (l *invariants) checkReceipt(a *requesterSite, c *contract) {
	at := c.Status.Attempt
	r := decode[socialweb.MarketReceipt](lexicons.MarketReceipt, l.seen[c.Status.Receipt.CID])
	if r == nil || *r.Rfp != (market.Ref{Uri: at.RFP.URI, Cid: at.RFP.CID}) || *r.Bid != (market.Ref{Uri: at.Bid.URI, Cid: at.Bid.CID}) || !slices.Equal(r.SshHostKeys, c.Status.SSHHostKeys) {
		l.fail("M5: %s accepts a receipt for another rfp, bid or guest: %+v", c.Name, r)
	}
	for _, e := range c.Status.Endpoints {
		if ip, err := netip.ParseAddr(e.Address); err == nil && ip.IsPrivate() && !a.rules.AllowPrivate {
			l.fail("M4: %s has a guest at %s", c.Name, ip)
		}
	}
}

// checkConfiguration checks a guest that is about to be configured.
func (l *invariants) checkConfiguration(a *requesterSite, c *contract, g *machine) {
	is := a.contracts[c.Name]
	switch {
	case g.rfpURI != c.Status.Attempt.RFP.URI || g.configuredBy != "" && g.configuredBy != string(c.UID):
		l.fail("M4: guest %s gets the configuration of %s, but was created for %s", g.address, c.Name, g.rfpURI)
	case c.Status.Receipt == nil || is != nil && is.UID == c.UID && is.Status.Attempt.Number == c.Status.Attempt.Number && is.Status.Receipt == nil:
		l.fail("M1: guest %s is used and no receipt was accepted", g.address)
	}
	for _, other := range l.guests {
		if other != g && other.runs && other.configuredBy == string(c.UID) && !l.tampered[g.host.did] && !l.tampered[other.host.did] {
			l.fail("M2: guests %s and %s do the work of %s", g.address, other.address, c.Name)
		}
	}
}

// hostLostRecords looks up the account of a guest's host. It reports whether that account's records
// were edited by hand or restored.
func (l *invariants) hostLostRecords(g *machine) bool {
	return l.tampered[g.host.did] || l.restored[g.host.did]
}

// forged reports whether the guest's award may have been written by hand.
func (l *invariants) forged(g *machine) bool {
	did, _ := market.SplitURI(g.rfpURI)
	return l.tampered[did]
}

// checkCreation checks a guest that has just been created.
func (l *invariants) checkCreation(g *machine) {
	for _, other := range l.guests {
		if other != g && other.rfpURI == g.rfpURI && (other.host == g.host || other.host.did == g.host.did && !l.hostLostRecords(g)) {
			l.fail("M2: guests %s and %s belong to the same award", g.address, other.address)
		}
	}
	for _, a := range l.requesters {
		for _, c := range a.contracts {
			if c.Status.Phase.Finished() && c.Status.Attempt != nil && c.Status.Attempt.RFP.URI == g.rfpURI &&
				!mayLeaveGuest(c) && !l.hostLostRecords(g) && !l.forged(g) {
				l.fail("M2: guest %s is created although %s is %s", g.address, c.Name, c.Status.Phase)
			}
		}
	}
}

// observeRequesters updates heardAt for each guest whose requester is reachable now. See heardAt
// for the definition of reachable. The heartbeat's age does not matter.
func (l *invariants) observeRequesters() {
	for _, h := range l.hosts {
		for _, d := range h.deployments {
			uri := rfpOf(d)
			_, known := l.heardAt[uri]
			if award, heartbeat := l.awardAndHeartbeat(uri); !known || award != nil && award.Release == nil && heartbeat != nil {
				l.heardAt[uri] = l.now // A new deployment counts too, because it was created from a live award.
			}
		}
	}
}

func rfpOf(d *hosting.ManagedDeployment) string {
	return d.Annotations["hosting.socialweb.computer/rfp"]
}

// awardAndHeartbeat returns the requester's award and heartbeat for an rfp. Both are nil if the
// award is missing or the PDS is down.
func (l *invariants) awardAndHeartbeat(uri string) (award *socialweb.MarketAward, heartbeat *atproto.Record) {
	did, key := market.SplitURI(uri)
	a := l.accounts[did]
	key.Collection = lexicons.MarketAward
	if award = decode[socialweb.MarketAward](key.Collection, a.current()[key]); award == nil || a.down {
		return nil, nil
	}
	return award, a.current()[atproto.Key{Collection: lexicons.MarketRequester, RKey: award.Holder}]
}

// checkDeletion checks a deployment that a bidder is about to delete.
func (l *invariants) checkDeletion(h *host, d *hosting.ManagedDeployment) {
	uri, g := rfpOf(d), h.guestOf(d.Spec.Identity)
	if l.released[uri] || g == nil || !g.runs || l.tampered[h.did] {
		return
	}
	unheard := l.now.Sub(l.heardAt[uri])
	if unheard > keepUnreachable-2*time.Hour {
		return
	}
	_, heartbeat := l.awardAndHeartbeat(uri)
	if heartbeat == nil || l.now.Sub(l.heartbeats[heartbeat.CID]) < 8*day-2*time.Hour {
		l.fail("M3: guest %s is ended, but its requester was readable %s ago", g.address, unheard)
	}
	did, _ := market.SplitURI(uri)
	if a := l.accounts[did]; a.outage > 13*time.Hour && l.now.Sub(a.upAt) < day-2*time.Hour {
		l.fail("M3: guest %s is ended, but its requester has been back for only %s", g.address, l.now.Sub(a.upAt))
	}
}
