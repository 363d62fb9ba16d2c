package repostore

import (
	"context"
	"errors"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// rebuildMin is from how many records on it is worth making their views without
// looking at each before.
const rebuildMin = 25

// rebuild makes the views of many records from an export: a start with an empty
// cache. It takes only records that have no view, no intent, no memory of being
// detached or dropped; whatever its transactions don't get in is left to ingest,
// which looks at each. What is left is returned.
func (m *mount) rebuild(ctx context.Context, todo []atproto.Key, held map[atproto.Key]atproto.Record, rev string) ([]atproto.Key, error) {
	if len(todo) < rebuildMin || !m.Default && !m.collects() {
		return todo, nil
	}
	var left []atproto.Key
	byCollection := map[string][]atproto.Key{}
	for _, key := range todo {
		if _, ok := held[key]; ok {
			byCollection[key.Collection] = append(byCollection[key.Collection], key)
		} else {
			left = append(left, key)
		}
	}
	for collection, keys := range byCollection {
		r := &rebuilder{Store: m.hub.storeFor(collection), m: m, held: held, export: objectdb.Export{Rev: rev}, by: m.collection(collection)}
		if err := r.all(ctx, keys); err != nil {
			return nil, err
		}
		left = append(left, r.left...)
	}
	return left, nil
}

// rebuilder makes the views of one kind.
type rebuilder struct {
	*Store
	m            *mount
	by           *Collection // by which new ones appear; nil: by none
	held         map[atproto.Key]atproto.Record
	export       objectdb.Export
	lastDeletion string
	ids          map[string]*objectdb.Identity

	mu   sync.Mutex
	left []atproto.Key
}

func (r *rebuilder) leave(keys ...atproto.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.left = append(r.left, keys...)
}

// all makes the views of keys, many at once.
func (r *rebuilder) all(ctx context.Context, keys []atproto.Key) (err error) {
	if r.ids, err = r.db.Identities(ctx, r.m.Workspace, r.m.Repo.DID()); err != nil {
		return err
	}
	if r.export.Fenced, err = r.db.Fenced(ctx, r.m.Workspace, r.m.Repo.DID()); err != nil {
		return err
	}
	if r.lastDeletion, err = r.db.LastDeletion(ctx, r.m.Workspace, r.m.Repo.DID()); err != nil {
		return err
	}
	keys = r.named(r.admitted(keys))
	// Workers are reused, because a new goroutine for each record would have to grow its stack again.
	group, ctx := errgroup.WithContext(ctx)
	workers := min(rebuildParallel, len(keys))
	for first := range workers {
		group.Go(func() error {
			for i := first; i < len(keys); i += workers {
				if err := r.one(ctx, keys[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// admitted leaves out what was never seen and has no room for certain: near the
// bound of a collection one at a time appears, by ingest.
func (r *rebuilder) admitted(keys []atproto.Key) []atproto.Key {
	if r.m.Default {
		return keys
	}
	room := 0
	if r.by != nil {
		room = r.by.MaxItems - len(r.ids) - roomMargin
	}
	return slices.DeleteFunc(keys, func(key atproto.Key) bool {
		if r.ids[key.RKey] != nil {
			return false
		}
		if room--; room >= 0 {
			return false
		}
		r.leave(key)
		return true
	})
}

// named leaves out the records whose name is another record's too, but for one that
// has it from before.
func (r *rebuilder) named(keys []atproto.Key) []atproto.Key {
	claims := map[string]int{}
	for _, key := range keys {
		claims[r.nameOf(key)]++
	}
	return slices.DeleteFunc(keys, func(key atproto.Key) bool {
		if claims[r.nameOf(key)] == 1 || r.ids[key.RKey] != nil {
			return false
		}
		r.leave(key)
		return true
	})
}

// nameOf is the name of a record's object.
func (r *rebuilder) nameOf(key atproto.Key) string {
	if id := r.ids[key.RKey]; id != nil {
		return id.Name
	}
	return objectdb.NameOf(key.RKey)
}

// settled says at once what the publisher would say of each object in a
// transaction of its own: nothing is left to be written to its record.
func (s *Store) settled(obj runtime.Object, st objectdb.Stamp) error {
	if st.Invalid != "" {
		return nil
	}
	ours, err := s.translate.RenderedStatus(objectdb.View{Stamp: st}, obj)
	if err != nil || ours != st.Status {
		return err
	}
	if rs := s.mapper.RecordStatus(obj); rs != nil {
		rs.Direction = mapping.InSync
		s.mapper.SetRecordStatus(obj, rs)
	}
	return nil
}

// rebuildParallel is the number of concurrent transactions of a rebuild. etcd and PostgreSQL commit
// concurrent transactions in one batch, with one flush to the disk.
const rebuildParallel = 128

// one makes the view of one record, in a transaction of its own. It has a revision
// of its own then: views that share one would not do, for a cache that has seen the
// first of them takes itself for as new as all, and a watch from that revision
// never tells the others (I7).
//
// Where the transaction fails somebody is at work: the record is left to ingest.
func (r *rebuilder) one(ctx context.Context, key atproto.Key) error {
	rec, id := r.held[key], r.ids[key.RKey]
	ref, uri := objectdb.RefOf(r.db.ResourcePrefix, r.m.Workspace, r.nameOf(key)), objectdb.URIOf(r.m.Repo.DID(), key)
	var by *child
	if r.by.adopts(id) {
		by = &child{of: r.by, in: r.m}
	}
	obj, st, err := r.fresh(r.m, ref, uri, id, by, &rec, r.export.Rev, r.lastDeletion)
	if err != nil {
		return err
	}
	if err := r.settled(obj, st); err != nil {
		return err
	}
	also := []clientv3.Cmp{r.db.NotClosing(r.m.Workspace, r.m.Name, r.m.UID)}
	if by != nil {
		also = append(also, by.compares(r.Store)...)
	}
	v, err := r.db.ExportedView(ctx, ref, uri, obj, st, id, r.export, also...)
	if err != nil {
		return err
	}
	var made int64
	if id == nil {
		done, ok, err := r.hub.take(ctx, ref, v.Size)
		if err != nil {
			return err
		}
		if !ok {
			return r.beyond(ctx, uri, v)
		}
		defer func() { done(made) }()
	}
	made, err = r.db.PutExported(ctx, v)
	return r.leftTo(uri.Key, err)
}

// leftTo ingest is a record where somebody is at work.
func (r *rebuilder) leftTo(key atproto.Key, err error) error {
	if !errors.Is(err, objectdb.ErrMoved) {
		return err
	}
	r.leave(key)
	return nil
}

// beyond: the record gets no object, for want of room. Asked for one by one, all that a
// repository has beyond it would cost a request each.
func (r *rebuilder) beyond(ctx context.Context, uri objectdb.URI, v *objectdb.ExportedView) error {
	if err := r.db.Holds(ctx, v.Cmps); err != nil {
		return r.leftTo(uri.Key, err)
	}
	r.m.undefer(uri.Key, uri.String())
	r.m.wanting(uri.Key, v.Size)
	return nil
}
