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

// canary stands in everything that no record may hold.
const canary = "CANARY"

// laws are what may never happen, whatever the schedule:
//
//	M1 what a requester's controller writes was decided by a status before, or closes a request
//	   that has no guest; it never releases a running orphan or overwrites a release; a guest is
//	   told what it is for only once its receipt was accepted
//	M2 of one award an installation makes one guest, and an account too unless its records were
//	   changed by hand; no two guests do the work of one contract; once a contract is finished
//	   nothing of it runs, and nothing is begun, unless it says that the bidder hasn't confirmed
//	   or that it has diverged from the repository
//	M3 a guest is ended because it was released, has ended by itself, or is broken; or because
//	   its requester couldn't be read for as long as the offer keeps it, or gave no sign of
//	   life for its term, and could have for a day since
//	M4 a guest is told what it is for by the contract alone that it was made for, and isn't at
//	   a private address; no record holds what is for the guest
//	M5 what is accepted is what the record says whose CID is named, and is about the bid and
//	   the request that the attempt has decided
//	M6 all this holds with clocks that are wrong by any time
//	M7 at rest nothing is left: see rest
type laws struct {
	*world
	// decidedCIDs are those of the records that a status has decided.
	decidedCIDs map[string]bool
	// seen are all records that there were, by CID.
	seen map[string]*atproto.Record
	// released awards, by the request.
	released map[string]bool
	// instructed contains the keys of the awards that a user or a status has released.
	instructed map[string]bool
	// ended are guests that have ended by themselves.
	ended map[*machine]bool
	// heardAt is when a requester's word for a guest could be read last, by the request, and
	// signs when its signs of life were written.
	heardAt, signs map[string]time.Time
	// tampered accounts are those whose records were changed by hand, and restored ones have
	// forgotten some.
	tampered, restored map[string]bool
}

func newLaws(w *world) *laws {
	return &laws{
		world: w, decidedCIDs: map[string]bool{}, seen: map[string]*atproto.Record{}, released: map[string]bool{},
		ended: map[*machine]bool{}, heardAt: map[string]time.Time{}, signs: map[string]time.Time{},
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

// record is there from now on, whoever wrote it.
func (l *laws) record(a *account, key atproto.Key, r *atproto.Record) {
	l.seen[r.CID] = r
	switch key.Collection {
	case lexicons.MarketAward:
		if v := decode[socialweb.MarketAward](key.Collection, r); v != nil && v.Release != nil {
			l.released[market.URI(a.did, atproto.Key{Collection: lexicons.MarketRFP, RKey: key.RKey})] = true
		}
	case lexicons.MarketRequester:
		if _, known := l.signs[r.CID]; !known {
			l.signs[r.CID] = l.now
		}
	}
}

// written is what a controller is about to write.
func (l *laws) written(a *account, key atproto.Key, r *atproto.Record) {
	if text, _ := json.Marshal(r.Value); strings.Contains(string(text), canary) {
		l.fail("M4: %s holds what is for the guest alone: %s", key.Path(), text)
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
		l.fail("M1: nobody has decided %s: %v", key.Path(), r.Value)
	}
	if l.instructed[key.RKey] {
		return
	}
	for _, asker := range l.askers {
		if c := asker.held(key.RKey); c != nil && !l.tampered[a.did] {
			l.fail("M1: the award of %s is given back, and it is %s", c.Name, c.Status.Phase)
		}
	}
	for _, g := range l.guests {
		if g.runs && requestKey(g.rfpURI).RKey == key.RKey && !l.loose(g) && !l.released[g.rfpURI] {
			l.fail("M1: orphan %s is released without an instruction", g.address)
		}
	}
}

// mayLeaveGuest reports whether a finished contract states that its guest may still be running.
func mayLeaveGuest(c *contract) bool {
	return strings.Contains(c.Status.Message, "has not confirmed") || meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionDiverged)
}

// decided is what a status says from now on.
func (l *laws) decided(a *asker, was, is *contract) {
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
			l.fail("M5: %s takes a bid for something else: %+v", is.Name, bid)
		}
	}
	switch {
	case is.Status.Receipt == nil:
	case was.Status.Receipt == nil:
		l.accepted(a, is)
	case !slices.Equal(is.Status.Endpoints, was.Status.Endpoints) || !slices.Equal(is.Status.SSHHostKeys, was.Status.SSHHostKeys):
		l.fail("M1: %s is at %v, and was accepted at %v", is.Name, is.Status.Endpoints, was.Status.Endpoints)
	}
	if is.Status.Phase.Finished() && !mayLeaveGuest(is) {
		for _, g := range l.guests {
			if g.rfpURI == at.RFP.URI && g.runs && !l.loose(g) && !l.forged(g) {
				l.fail("M2: %s is %s and its guest %s runs", is.Name, is.Status.Phase, g.address)
			}
		}
	}
}

func (l *laws) accepted(a *asker, c *contract) {
	at := c.Status.Attempt
	r := decode[socialweb.MarketReceipt](lexicons.MarketReceipt, l.seen[c.Status.Receipt.CID])
	if r == nil || *r.Rfp != (market.Ref{Uri: at.RFP.URI, Cid: at.RFP.CID}) || *r.Bid != (market.Ref{Uri: at.Bid.URI, Cid: at.Bid.CID}) || !slices.Equal(r.SshHostKeys, c.Status.SSHHostKeys) {
		l.fail("M5: %s accepts a receipt of something else: %+v", c.Name, r)
	}
	for _, e := range c.Status.Endpoints {
		if ip, err := netip.ParseAddr(e.Address); err == nil && ip.IsPrivate() && !a.rules.AllowPrivate {
			l.fail("M4: %s has a guest at %s", c.Name, ip)
		}
	}
}

// configured is a guest that is about to be told what it is for.
func (l *laws) configured(a *asker, c *contract, g *machine) {
	is := a.contracts[c.Name]
	switch {
	case g.rfpURI != c.Status.Attempt.RFP.URI || g.isFor != "" && g.isFor != string(c.UID):
		l.fail("M4: guest %s is told the configuration of %s, and was made for %s", g.address, c.Name, g.rfpURI)
	case c.Status.Receipt == nil || is != nil && is.UID == c.UID && is.Status.Attempt.Number == c.Status.Attempt.Number && is.Status.Receipt == nil:
		l.fail("M1: guest %s is used and no receipt was accepted", g.address)
	}
	for _, other := range l.guests {
		if other != g && other.runs && other.isFor == string(c.UID) && !l.tampered[g.host.did] && !l.tampered[other.host.did] {
			l.fail("M2: guests %s and %s do the work of %s", g.address, other.address, c.Name)
		}
	}
}

// loose is a guest whose bidder's records don't tell all that it has written.
func (l *laws) loose(g *machine) bool { return l.tampered[g.host.did] || l.restored[g.host.did] }

// forged is a guest that may have been made of an award by hand.
func (l *laws) forged(g *machine) bool {
	did, _ := market.SplitURI(g.rfpURI)
	return l.tampered[did]
}

// made is a guest that begins.
func (l *laws) made(g *machine) {
	for _, other := range l.guests {
		if other != g && other.rfpURI == g.rfpURI && (other.host == g.host || other.host.did == g.host.did && !l.loose(g)) {
			l.fail("M2: guests %s and %s are of one award", g.address, other.address)
		}
	}
	for _, a := range l.askers {
		for _, c := range a.contracts {
			if c.Status.Phase.Finished() && c.Status.Attempt != nil && c.Status.Attempt.RFP.URI == g.rfpURI &&
				!mayLeaveGuest(c) && !l.loose(g) && !l.forged(g) {
				l.fail("M2: guest %s is made and %s is %s", g.address, c.Name, c.Status.Phase)
			}
		}
	}
}

// look at whose word can be read now: an award, and a sign of life, however old.
func (l *laws) look() {
	for _, h := range l.hosts {
		for _, d := range h.deployments {
			uri := rfpOf(d)
			_, known := l.heardAt[uri]
			if award, sign := l.word(uri); !known || award != nil && award.Release == nil && sign != nil {
				l.heardAt[uri] = l.now // at first it was made of an award that stood
			}
		}
	}
}

func rfpOf(d *hosting.ManagedDeployment) string {
	return d.Annotations["hosting.socialweb.computer/rfp"]
}

// word of a requester for a guest, where its PDS answers.
func (l *laws) word(uri string) (award *socialweb.MarketAward, sign *atproto.Record) {
	did, key := market.SplitURI(uri)
	a := l.accounts[did]
	key.Collection = lexicons.MarketAward
	if award = decode[socialweb.MarketAward](key.Collection, a.current()[key]); award == nil || a.down {
		return nil, nil
	}
	return award, a.current()[atproto.Key{Collection: lexicons.MarketRequester, RKey: award.Holder}]
}

// destroyed is a deployment that a bidder's controller deletes.
func (l *laws) destroyed(h *host, d *hosting.ManagedDeployment) {
	uri, g := rfpOf(d), h.guestOf(d.Spec.Identity)
	if l.released[uri] || g == nil || !g.runs || l.tampered[h.did] {
		return
	}
	unheard := l.now.Sub(l.heardAt[uri])
	if unheard > keepUnreachable-2*time.Hour {
		return
	}
	_, sign := l.word(uri)
	if sign == nil || l.now.Sub(l.signs[sign.CID]) < 8*day-2*time.Hour {
		l.fail("M3: guest %s is ended, and its requester was heard %s ago", g.address, unheard)
	}
	did, _ := market.SplitURI(uri)
	if a := l.accounts[did]; a.outage > 13*time.Hour && l.now.Sub(a.upAt) < day-2*time.Hour {
		l.fail("M3: guest %s is ended, and its requester is back for %s only", g.address, l.now.Sub(a.upAt))
	}
}
