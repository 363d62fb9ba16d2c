package bidder

import (
	"sync"

	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
)

// maxCachedRFPs limits the size of the cache. An evicted rfp is read again.
const maxCachedRFPs = 4096

// rfpCache stores verified rfps. An award refers to its rfp by CID, so a cached rfp with that CID is
// never stale. The zero value is ready to use.
type rfpCache struct {
	once sync.Once
	seen *lru.Cache // Key → *Record[socialweb.MarketRfp]
}

func (r *rfpCache) cache() *lru.Cache {
	r.once.Do(func() { r.seen = lru.New(maxCachedRFPs) })
	return r.seen
}

// get returns the cached rfp if it matches the reference, and nil otherwise.
func (r *rfpCache) get(k Key, as *market.Ref) *Record[socialweb.MarketRfp] {
	if was, ok := r.cache().Get(k); ok {
		if rfp := was.(*Record[socialweb.MarketRfp]); market.Same(&rfp.Ref, as) {
			return rfp
		}
	}
	return nil
}

func (r *rfpCache) contains(k Key) bool {
	_, ok := r.cache().Get(k)
	return ok
}

func (r *rfpCache) add(k Key, rfp *Record[socialweb.MarketRfp]) { r.cache().Add(k, rfp) }
