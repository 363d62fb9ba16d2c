package pgetcd

import (
	"errors"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

type watch struct {
	id       int64
	keys     span
	next     int64 // first revision that has not been sent
	previous bool  // include previous values
	progress bool
	quiet    bool // no events were sent since the last tick
	without  [2]bool
}

// watches holds the watches of one stream.
type watches struct {
	stream pb.Watch_WatchServer
	all    []*watch
	nextID int64
}

// inbox is an unbounded queue of a stream's requests. An in-process client may stop reading
// responses until the server has received the client's request. A bounded queue could therefore
// cause a deadlock.
type inbox struct {
	mu       sync.Mutex
	requests []*pb.WatchRequest
	some     chan struct{} // signals that requests may be queued
	ended    chan error
}

func (i *inbox) receive(stream pb.Watch_WatchServer) {
	for {
		r, err := stream.Recv()
		if err != nil {
			i.ended <- err
			return
		}
		i.mu.Lock()
		i.requests = append(i.requests, r)
		i.mu.Unlock()
		select {
		case i.some <- struct{}{}:
		default:
		}
	}
}

func (i *inbox) take() []*pb.WatchRequest {
	i.mu.Lock()
	defer i.mu.Unlock()
	all := i.requests
	i.requests = nil
	return all
}

// Watch implements pb.WatchServer. One goroutine serves all watches of a stream. A progress
// notification for a revision is sent only after all events up to that revision, so it never
// overtakes an event.
func (s *Server) Watch(stream pb.Watch_WatchServer) error {
	in := &inbox{some: make(chan struct{}, 1), ended: make(chan error, 1)}
	go in.receive(stream) // The goroutine exits when this call returns and the stream ends.
	tick := time.NewTicker(s.config.Progress)
	defer tick.Stop()
	w := &watches{stream: stream}
	for {
		v, changed := s.memory.now()
		if err := w.deliver(v); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-tick.C:
			if err := w.tick(v); err != nil {
				return err
			}
		case <-in.some:
			for _, r := range in.take() {
				if err := w.request(r, v); err != nil {
					return err
				}
			}
		case err := <-in.ended:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-stream.Context().Done():
			return rpctypes.ErrGRPCWatchCanceled
		case <-s.ctx.Done():
			return rpctypes.ErrGRPCStopped
		}
	}
}

func (w *watches) request(r *pb.WatchRequest, v view) error {
	switch {
	case r.GetCreateRequest() != nil:
		return w.create(r.GetCreateRequest(), v)
	case r.GetCancelRequest() != nil:
		return w.cancel(r.GetCancelRequest().WatchId, v)
	case r.GetProgressRequest() != nil:
		return w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: -1})
	}
	return nil
}

func (w *watches) create(r *pb.WatchCreateRequest, v view) error {
	one := &watch{id: r.WatchId, keys: keysOf(r.Key, r.RangeEnd), next: r.StartRevision, previous: r.PrevKv, progress: r.ProgressNotify, quiet: true}
	if len(r.Key) == 0 {
		one.keys.key = []byte{0}
	}
	for _, f := range r.Filters {
		one.without[f] = true // The filters NOPUT and NODELETE have the same values as the event types.
	}
	if one.id == 0 {
		one.id = w.nextID
		w.nextID++
	}
	if one.next == 0 {
		one.next = v.revision + 1
	}
	w.all = append(w.all, one)
	return w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: one.id, Created: true})
}

func (w *watches) cancel(id int64, v view) error {
	for i, one := range w.all {
		if one.id == id {
			w.all = append(w.all[:i:i], w.all[i+1:]...)
			return w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: id, Canceled: true})
		}
	}
	return nil
}

// tick sends a progress notification to each idle watch that has requested such notifications.
func (w *watches) tick(v view) error {
	for _, one := range w.all {
		if one.progress && one.quiet {
			if err := w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: one.id}); err != nil {
				return err
			}
		}
		one.quiet = true
	}
	return nil
}

// deliver sends each watch its new events, and cancels the watches whose revision has been
// compacted.
func (w *watches) deliver(v view) error {
	live := w.all[:0]
	for _, one := range w.all {
		if one.next < v.first {
			if err := w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: one.id, Canceled: true, CompactRevision: v.first}); err != nil {
				return err
			}
			continue
		}
		live = append(live, one)
		if one.next > v.revision {
			continue
		}
		events := one.events(v.events[after(v.events, one.next-1):], v.first)
		one.next = v.revision + 1
		if len(events) == 0 {
			continue
		}
		one.quiet = false
		if err := w.stream.Send(&pb.WatchResponse{Header: header(v.revision), WatchId: one.id, Events: events}); err != nil {
			return err
		}
	}
	w.all = live
	return nil
}

// events filters and converts events for the watch. The parameter "first" is the oldest available
// revision. As in etcd, an event at that revision has no previous value.
func (w *watch) events(all []event, first int64) (out []*mvccpb.Event) {
	for _, e := range all {
		kind := mvccpb.Event_PUT
		if e.item.version == 0 {
			kind = mvccpb.Event_DELETE
		}
		if w.without[kind] || !w.keys.has(e.item.key) {
			continue
		}
		converted := &mvccpb.Event{Type: kind, Kv: e.item.message()}
		if w.previous && e.item.revision > first {
			converted.PrevKv = e.previous.message()
		}
		out = append(out, converted)
	}
	return out
}
