package watchresume

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

// progressInterval is how often a scan requests a progress notification.
const progressInterval = 10 * time.Millisecond

// historyLimits bounds the cost of scanning etcd's history, so that a scan is never worse than
// rejecting the watch with 410 Gone.
type historyLimits struct {
	scan time.Duration // timeout for one scan of etcd's history
	// The wait field limits how long a watch waits for another scan to finish. A waiting watch
	// occupies a concurrency slot that other requests need.
	wait time.Duration
	// pause is how long scans are suspended after one fails. During that time, watches that would
	// need a scan get 410.
	pause time.Duration
}

var resumeBounds = historyLimits{scan: 2 * time.Second, wait: time.Second, pause: 5 * time.Second}

// history determines whether a resource changed between two revisions. A scan of etcd's history is
// slow even if the history is short. After a restart, many clients need a scan at the same time.
// For these reasons, only one scan runs at a time, and its result is cached for all clients.
type history struct {
	etcd   clientv3.Watcher
	prefix string // prefix of the resource's keys
	bounds historyLimits
	scan   chan struct{} // semaphore that is held during a scan

	mu sync.Mutex // guards the fields below, and is not held during a scan
	// The resource is known to have no changes in the revision range (from, to].
	from, to int64
	// The event field is the revision of the latest change that a scan has found.
	event int64
	// etcd has compacted the history before this revision, so that history cannot be scanned.
	compacted int64
	// pause is the time until which scans are suspended after a failure.
	pause time.Time
}

func newHistory(etcd clientv3.Watcher, prefix string) *history {
	return &history{etcd: etcd, prefix: prefix, bounds: resumeBounds, scan: make(chan struct{}, 1)}
}

// The "unchanged" method reports whether the resource had no changes in the revision range (from,
// to]. It returns false if that cannot be determined.
func (h *history) unchanged(ctx context.Context, from, to int64) bool {
	if unchanged, known := h.known(from, to); known {
		return unchanged
	}
	wait := time.NewTimer(h.bounds.wait)
	defer wait.Stop()
	select {
	case h.scan <- struct{}{}:
		defer func() { <-h.scan }()
	case <-wait.C:
		return false
	case <-ctx.Done():
		return false
	}
	// The scan that this call waited for may have covered this range.
	if unchanged, known := h.known(from, to); known {
		return unchanged
	}
	answered := h.scanRange(ctx, from, to)
	if !answered && ctx.Err() == nil { // A canceled request does not indicate a problem with etcd.
		h.mu.Lock()
		h.pause = time.Now().Add(h.bounds.pause)
		h.mu.Unlock()
	}
	unchanged, known := h.known(from, to)
	return known && unchanged
}

// The "known" method answers the same question as unchanged(), but uses only cached results. Its
// second result is false if a scan is needed.
func (h *history) known(from, to int64) (unchanged, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.from != 0 && h.from <= from && to <= h.to:
		return true, true
	case from < h.event && h.event <= to, from+1 < h.compacted:
		return false, true
	}
	return false, time.Now().Before(h.pause)
}

// scanRange reads etcd's history in the revision range (from, to] and caches the result. It reports
// whether etcd responded.
func (h *history) scanRange(ctx context.Context, from, to int64) bool {
	ctx, cancel := context.WithTimeout(ctx, h.bounds.scan)
	defer cancel()
	ctx = ownStream(ctx)
	past := h.etcd.Watch(ctx, h.prefix, clientv3.WithPrefix(), clientv3.WithRev(from+1), clientv3.WithProgressNotify())
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if h.etcd.RequestProgress(ctx) != nil {
				return false
			}
		case <-ctx.Done():
			return false
		case resp, open := <-past:
			switch {
			case !open:
				return false
			case resp.CompactRevision != 0:
				h.mu.Lock()
				h.compacted = max(h.compacted, resp.CompactRevision)
				h.mu.Unlock()
				return true
			case resp.Err() != nil:
				return false
			case len(resp.Events) > 0 || resp.IsProgressNotify() && resp.Header.Revision >= to:
				h.learn(resp.Events, from, to)
				return true
			}
		}
	}
}

// scanCount numbers this process's scans.
var scanCount atomic.Uint64

// ownStream returns a context that gives a watch its own gRPC stream. The etcd client shares a
// stream between watches whose contexts have the same metadata. It delivers each progress
// notification to all watches on the stream. On a shared stream, an earlier scan's notification
// could overtake the events of a new watch. The new watch would then wrongly conclude that there
// are no events.
func ownStream(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(clientv3.WithRequireLeader(ctx), "infra-look", strconv.FormatUint(scanCount.Add(1), 10))
}

// learn caches the result of a scan of the revision range (from, to]. The events argument contains
// the first events after the start of that range, in order. It is empty if the range has no events.
func (h *history) learn(events []*clientv3.Event, from, to int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	whole := len(events) == 0
	for _, e := range events {
		if e.Kv.ModRevision > to {
			whole = true
			break
		}
		// The range without changes starts at the last change, so a watch can resume from that
		// revision or a later one.
		from = e.Kv.ModRevision
		h.event = max(h.event, from)
	}
	if whole {
		h.from, h.to = from, to
	}
}
