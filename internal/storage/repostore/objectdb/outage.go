package objectdb

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The client of an unavailable store retries a read until the request times out, and the user then
// learns nothing. A small read therefore has its own timeout, which is shorter once the outage lasts.
const readTimeout, retestTimeout = 10 * time.Second, 2 * time.Second

// retestPeriod is how long reads get the shorter timeout after one has failed with the longer one. A
// store that has returned but is slow would otherwise never answer in time.
const retestPeriod = 30 * time.Second

// Watchdog turns an outage of the store into a prompt error.
type Watchdog struct {
	// Store is the name of the store's software. It defaults to etcd.
	Store string

	outage atomic.Pointer[outage] // nil if the last read has succeeded
}

// outage has the start of the first failed read, and the end of the last one that had the longer timeout.
type outage struct{ since, confirmed time.Time }

// OutageError means that the store has not answered a read.
type OutageError struct {
	store string
	// Lasting is true if reads were failing long before this one, so an immediate retry is pointless.
	Lasting bool
}

// Error implements error.
func (e *OutageError) Error() string {
	return fmt.Sprintf("the API server's store, %s, is not responding: check that it is running, and that the server can reach it", e.store)
}

// Read runs a small read of the store. It returns an OutageError if the store does not answer in time.
func (w *Watchdog) Read(ctx context.Context, read func(context.Context) error) error {
	begin, known := time.Now(), w.outage.Load()
	timeout, lasting := readTimeout, known != nil && begin.Sub(known.since) >= readTimeout
	if lasting && begin.Sub(known.confirmed) < retestPeriod {
		timeout = retestTimeout
	}
	within, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := read(within)
	switch {
	case ctx.Err() != nil:
		return err
	case err == nil || within.Err() == nil && status.Code(err) != codes.Unavailable:
		w.outage.Store(nil)
		return err
	case known == nil:
		w.outage.CompareAndSwap(nil, &outage{since: begin, confirmed: time.Now()})
	case timeout == readTimeout:
		w.outage.CompareAndSwap(known, &outage{since: known.since, confirmed: time.Now()})
	}
	return &OutageError{store: cmp.Or(w.Store, "etcd"), Lasting: lasting}
}
