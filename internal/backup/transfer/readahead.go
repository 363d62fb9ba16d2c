package transfer

import (
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

// maxFramesAhead is more than the requests for which a guest waits in a restore.
const maxFramesAhead = 64

// readAhead passes the frames of a restore to preview as they arrive, and returns a function that yields them in order.
// Call stop after the operation has ended or the stream was closed.
//
// A restore downloads only what the guest has asked for, and the guest asks well ahead of its writes. Predicting its
// requests would download a whole database in the downtime of a move, although the guest lacks only a few chunks.
func (s *Session) readAhead(preview func(wire.Frame)) (read func() (wire.Frame, error), stop func()) {
	type result struct {
		frame wire.Frame
		err   error
	}
	results, stopped := make(chan result, maxFramesAhead), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		defer close(results)
		for {
			f, err := s.in.Read()
			preview(f)
			select {
			case results <- result{f, err}:
			case <-stopped:
				return
			}
			if f.Kind != wire.KindWant && f.Kind != wire.KindProgress {
				return // Every other frame ends the operation, and so does an error.
			}
		}
	})
	read = func() (wire.Frame, error) {
		next := <-results
		return next.frame, next.err
	}
	stop = func() {
		close(stopped)
		running.Wait()
	}
	return read, stop
}

// expectTrees announces the next trees to a source that can download them together.
func expectTrees(source Source, trees []format.ID) {
	if source, ok := source.(interface{ ExpectTrees(trees []format.ID) }); ok {
		source.ExpectTrees(trees)
	}
}
