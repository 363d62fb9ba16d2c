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
	next     int64 // the first revision that it wasn't told of
	previous bool  // it wants to know what was before
	progress bool
	quiet    bool // nothing was sent since the last tick
	without  [2]bool
}

// watches are those of one stream.
type watches struct {
	stream pb.Watch_WatchServer
	all    []*watch
	nextID int64
}

// inbox has the requests of a stream. It takes any number at any time: a client in this process
// may wait for that before it reads what is sent to it.
type inbox struct {
	mu       sync.Mutex
	requests []*pb.WatchRequest
	some     chan struct{} // holds an element when there may be some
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

// Watch implements the API's Watch. One goroutine serves all watches of a stream: it brings each up to the
// same revision, and tells that revision then, so that progress never overtakes events.
func (s *Server) Watch(stream pb.Watch_WatchServer) error {
	in := &inbox{some: make(chan struct{}, 1), ended: make(chan error, 1)}
	go in.receive(stream) // until the stream ends, with the call
	tick := time.NewTicker(s.config.Progress)
	defer tick.Stop()
	w := &watches{stream: stream}
	for {
		is, changed := s.memory.now()
		if err := w.deliver(is); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-tick.C:
			if err := w.tick(is); err != nil {
				return err
			}
		case <-in.some:
			for _, r := range in.take() {
				if err := w.request(r, is); err != nil {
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

func (w *watches) request(r *pb.WatchRequest, is view) error {
	switch {
	case r.GetCreateRequest() != nil:
		return w.create(r.GetCreateRequest(), is)
	case r.GetCancelRequest() != nil:
		return w.cancel(r.GetCancelRequest().WatchId, is)
	case r.GetProgressRequest() != nil:
		return w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: -1})
	}
	return nil
}

func (w *watches) create(r *pb.WatchCreateRequest, is view) error {
	one := &watch{id: r.WatchId, keys: keysOf(r.Key, r.RangeEnd), next: r.StartRevision, previous: r.PrevKv, progress: r.ProgressNotify, quiet: true}
	if len(r.Key) == 0 {
		one.keys.key = []byte{0}
	}
	for _, f := range r.Filters {
		one.without[f] = true // NOPUT and NODELETE are the types' numbers
	}
	if one.id == 0 {
		one.id = w.nextID
		w.nextID++
	}
	if one.next == 0 {
		one.next = is.revision + 1
	}
	w.all = append(w.all, one)
	return w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: one.id, Created: true})
}

func (w *watches) cancel(id int64, is view) error {
	for i, one := range w.all {
		if one.id == id {
			w.all = append(w.all[:i:i], w.all[i+1:]...)
			return w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: id, Canceled: true})
		}
	}
	return nil
}

// tick tells the watches for which nothing happened how far they are.
func (w *watches) tick(is view) error {
	for _, one := range w.all {
		if one.progress && one.quiet {
			if err := w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: one.id}); err != nil {
				return err
			}
		}
		one.quiet = true
	}
	return nil
}

// deliver sends each watch what it hasn't seen, and ends those whose revision is forgotten.
func (w *watches) deliver(is view) error {
	live := w.all[:0]
	for _, one := range w.all {
		if one.next < is.first {
			if err := w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: one.id, Canceled: true, CompactRevision: is.first}); err != nil {
				return err
			}
			continue
		}
		live = append(live, one)
		if one.next > is.revision {
			continue
		}
		events := one.events(is.events[after(is.events, one.next-1):], is.first)
		one.next = is.revision + 1
		if len(events) == 0 {
			continue
		}
		one.quiet = false
		if err := w.stream.Send(&pb.WatchResponse{Header: header(is.revision), WatchId: one.id, Events: events}); err != nil {
			return err
		}
	}
	w.all = live
	return nil
}

// events as the watch wants them. What was before the oldest revision is not known to etcd.
func (w *watch) events(all []event, first int64) (told []*mvccpb.Event) {
	for _, e := range all {
		kind := mvccpb.Event_PUT
		if e.item.version == 0 {
			kind = mvccpb.Event_DELETE
		}
		if w.without[kind] || !w.keys.has(e.item.key) {
			continue
		}
		is := &mvccpb.Event{Type: kind, Kv: e.item.message()}
		if w.previous && e.item.revision > first {
			is.PrevKv = e.previous.message()
		}
		told = append(told, is)
	}
	return told
}
