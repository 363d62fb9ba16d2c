package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	validator "socialweb.computer/infra-apiserver/internal/atproto/lexicons"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/testutil/testlimit"
	"socialweb.computer/infra-apiserver/lexicons"
)

// hourlyPoints is the number of write points that the reference PDS allows an account per hour.
const hourlyPoints = 5000

var errPDSDown = apierrors.NewServiceUnavailable("the PDS is down")

// pds simulates an account's PDS, with revisions, events and a rate limit for writes. It
// implements market.Own.
type pds struct {
	ownRecords
	chain *chain
	rev   string
	dumps []repoDump
	// points is the write budget that remains until resetAt.
	points  int
	resetAt time.Time
}

type repoDump struct {
	records records
	rev     string
}

func (c *chain) newPDS(name string) *pds {
	p := &pds{ownRecords: ownRecords{c.account(name)}, chain: c}
	p.nextRev()
	return p
}

func (p *pds) nextRev() {
	p.now = p.now.Add(time.Millisecond)
	p.rev = syntax.NewTIDFromTime(p.now, 0).String()
}

func (p *pds) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	return call(ctx, "put", func() error { return p.write(reserve.MarketWrite(key, value), was) })
}

func (p *pds) Delete(ctx context.Context, key atproto.Key, was string) error {
	return p.Put(ctx, key, nil, was)
}

// write writes a record in the same way as an API server. In particular, it applies the
// policy that keeps some write points in reserve.
func (p *pds) write(w reserve.Write, was string) error {
	if p.down {
		return errPDSDown
	}
	if err := p.charge(w); err != nil {
		return err
	}
	old, cid := p.current()[w.Key], ""
	if w.Value != nil {
		p.chain.must(validator.ValidateAs(w.Key.Collection, w.Value))
		if cid, _ = recordcid.Of(w.Value); cid == cidOf(old) {
			return nil
		}
	}
	if err := p.swap(w.Key, was); err != nil {
		return err
	}
	p.chain.checkWrite(w, cid, old)
	p.commit(w.Key, w.Value)
	return nil
}

func cidOf(r *atproto.Record) string { return ptr.Deref(r, atproto.Record{}).CID }

func (p *pds) charge(w reserve.Write) error {
	if !p.now.Before(p.resetAt) {
		return nil
	}
	var ledger reserve.Ledger
	for key, r := range p.current() {
		ledger.Record(key, r.Value)
	}
	if p.points < w.Cost() || !reserve.Allow(reserve.Window{Limit: hourlyPoints, Left: p.points}, &ledger, w) {
		return testlimit.Exceeded(int(p.resetAt.Sub(p.now).Seconds()))
	}
	p.points -= w.Cost()
	return nil
}

func (p *pds) commit(key atproto.Key, value map[string]any) {
	p.put(key, value)
	p.nextRev()
	switch key.Collection {
	case lexicons.MarketAward:
		p.note("  award %s: exists %t, release %v", key.RKey, value != nil, value["release"])
	case lexicons.MarketReceipt:
		p.note("  receipt %.6s: %v, %v", key.RKey, value["state"], value["reason"])
	case lexicons.MarketExecutor:
		p.note("  executor: %.8s", value["holder"])
	}
	if p.chain.internet != nil {
		p.chain.internet.commit(p.did, key, value)
	}
	p.announce(key)
}

// announce sends an event to all subscribers. If the key is the zero value, the event signals that
// earlier events may have been missed.
func (p *pds) announce(key atproto.Key) {
	if p.chain.internet != nil { // Other installations depend on the real event sources.
		if p == p.chain.alice {
			p.chain.sites[0].mount.receiveEvent(key)
		}
		return
	}
	for _, s := range p.chain.sites {
		s.receive(p, key)
	}
	if p != p.chain.alice || key.RKey != "" && key.Collection != lexicons.MarketRFP && key.Collection != lexicons.MarketAward {
		return
	}
	for _, h := range p.chain.centers {
		h.bidder.enqueue(bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: p.did, RKey: key.RKey})
	}
}

func (p *pds) setDown(down bool) {
	if p.down != down {
		p.note("PDS of %s: down %t", short(p.did), down)
		p.down = down
		p.announce(atproto.Key{})
	}
}

// limit sets the account's remaining write points for the next hour.
func (p *pds) limit(points int) {
	p.note("PDS of %s has %d write points left", short(p.did), points)
	p.points, p.resetAt = points, p.now.Add(time.Hour)
}

func (p *pds) backUp() repoDump {
	p.dumps = append(p.dumps, repoDump{p.current(), p.rev})
	return p.dumps[len(p.dumps)-1]
}

// rollBack restores the repository from a dump. If masked is true, it immediately makes another
// commit. That commit hides the rollback, because no server sees the revision decrease.
func (p *pds) rollBack(dump repoDump, masked bool) {
	p.note("PDS of %s is restored to backup %d, masked %t", short(p.did), slices.IndexFunc(p.dumps, func(d repoDump) bool { return d.rev == dump.rev }), masked)
	previous := p.chain.alice.current()
	p.restore(dump.records)
	if p.rev = dump.rev; masked {
		p.nextRev()
	}
	p.announce(atproto.Key{})
	if p == p.chain.alice {
		clear(p.chain.rebound)
		p.chain.noteLostEvidence(previous)
	} else {
		p.chain.noteLostReceipts()
	}
}

func (p *pds) lose() { p.rollBack(repoDump{records: records{}}, true) }
