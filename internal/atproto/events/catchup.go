package events

import (
	"context"
	"errors"
	"fmt"

	"github.com/gorilla/websocket"
)

// ErrNoCursor means that CatchUp has no position in the stream from which to start.
var ErrNoCursor = errors.New("no cursor yet")

// CatchUp delivers an account's events up to the given rev, without waiting for the main
// connection. An idle reference PDS sends new events on an existing connection up to a second late.
// A new connection gets them from the PDS's database immediately.
//
// CatchUp therefore opens a second connection at the current cursor. It stops when one of the two
// connections has processed the rev, or when ctx is done. Handlers still receive each event once
// and in order.
func (f *Firehose) CatchUp(ctx context.Context, did, rev string) error {
	if f.reached(did, rev) {
		return nil
	}
	if f.Cursor() == 0 {
		return fmt.Errorf("catch up: %w", ErrNoCursor)
	}
	// Stop reading if the main connection reaches rev first.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		f.watch(ctx, did, rev)
		cancel()
	}()
	defer func() { cancel(); <-watched }()

	k, err := f.o.dial(ctx, subscribeAfter(f.Cursor()))
	if err == nil {
		defer k.close()
		for !f.reached(did, rev) {
			var b []byte
			if b, err = k.read(websocket.BinaryMessage); err != nil {
				break
			}
			m, derr := decodeFrame(b)
			if derr != nil {
				err = derr // the main connection will receive the same frame and handle the error
				break
			}
			if m.info == nil {
				f.process(ctx, m)
			}
		}
	}
	if f.reached(did, rev) {
		return nil
	}
	return fmt.Errorf("catch up with %s: %w", did, errors.Join(err, ctx.Err()))
}

// reached reports whether did's events have been processed up to rev.
func (f *Firehose) reached(did, rev string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.revs[did] >= rev
}

// watch blocks until did's events have been processed up to rev, or ctx is done.
func (f *Firehose) watch(ctx context.Context, did, rev string) {
	for {
		f.mu.Lock()
		done, progress := f.revs[did] >= rev, f.progress
		f.mu.Unlock()
		if done {
			return
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return
		}
	}
}
