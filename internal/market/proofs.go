package market

import (
	"hash/crc32"
	"sync"
	"time"

	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/lexicons"
)

const (
	// proofTTL is how long a record is reused after its proof has been verified. The record should
	// still be cached when its event arrives. An idle PDS can delay an event by one second, so
	// proofTTL must be longer than one second.
	proofTTL = 3 * time.Second
	// maxProofs limits the entries of the cache, and maxProofFootprint the bytes of memory for each.
	maxProofs, maxProofFootprint = 1024, 32 << 10
)

// proofCache briefly keeps the verified records of other accounts. A poll often finds a record
// before the record's event arrives, and that event must not cause a second read. If an event
// announces a later revision, the cached record is invalidated before any follower is notified. The
// cache therefore never hides a change from a follower.
type proofCache struct {
	mu      sync.Mutex // guards the entries and gaps
	entries *lru.Cache // ownKey → *proof
	// gaps counts how often events of all accounts may have been missed. accountGaps counts that for single
	// accounts, which share its elements, because a Jetstream reports every account of the network.
	gaps        int64
	accountGaps [maxProofs]int64
}

func bucketOf(did string) uint32 { return crc32.ChecksumIEEE([]byte(did)) % maxProofs }

func (c *proofCache) gapsOf(did string) int64 { return c.gaps + c.accountGaps[bucketOf(did)] }

// proof is an entry of the cache. The entry is added before the read starts. If an event arrives
// during the read, it can therefore be recorded in the entry.
type proof struct {
	begun time.Time
	gaps  int64
	// record is the result of the read, and rev is the repository revision of its proof. record is
	// nil until the read completes.
	record *atproto.Record
	rev    string
	// announced is the revision of the record's latest event.
	announced string
}

// get returns a cached record, or nil.
func (c *proofCache) get(did string, key atproto.Key, now time.Time) *atproto.Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found, ok := c.entries.Get(ownKey{did, key}); ok {
		if p := found.(*proof); p.gaps == c.gapsOf(did) && p.rev >= p.announced && awake.Elapsed(p.begun, now).Abs() < proofTTL {
			return p.record
		}
	}
	return nil
}

// begin adds a cache entry before a read starts. The caller must pass the result of the read to the
// returned function.
func (c *proofCache) begin(did string, key atproto.Key, now time.Time) (done func(record *atproto.Record, rev string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &proof{begun: now, gaps: c.gapsOf(did)}
	c.entries.Add(ownKey{did, key}, p)
	return func(record *atproto.Record, rev string) {
		if record == nil || key.Collection == lexicons.MarketReceipt && record.Value["state"] == ReceiptClaimed {
			return // do not cache an absent record or a claimed receipt, because a Poller waits for them to change
		}
		if atproto.Footprint(record.Value) > maxProofFootprint {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		p.record, p.rev = record, rev
	}
}

// observe invalidates the records that an event may have changed.
func (c *proofCache) observe(e events.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.DID == Everybody {
		c.gaps++
	} else if e.Kind != events.Commit || e.Rev == "" {
		c.accountGaps[bucketOf(e.DID)]++
	}
	for _, op := range e.Ops {
		if found, ok := c.entries.Get(ownKey{e.DID, atproto.Key{Collection: op.Collection, RKey: op.RKey}}); ok {
			p := found.(*proof)
			p.announced = max(p.announced, e.Rev)
		}
	}
}
