package repostore

import (
	"context"
	"errors"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// rebuildMin is the minimum number of records for which building views from an export is faster
// than ingesting each record.
const rebuildMin = 25

// rebuild uses an export to build the views of many records, typically when the server starts
// without views. It skips a record that has a view, an intent or a detached marker. It also skips a
// record that may have been deleted since the export. It returns the skipped records, which the
// caller must ingest individually.
func (m *mount) rebuild(ctx context.Context, todo []atproto.Key, held heldRecords, rev string) ([]atproto.Key, error) {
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
		r.prefix = m.namePrefix(r.by)
		if err := r.all(ctx, keys); err != nil {
			return nil, err
		}
		left = append(left, r.left...)
	}
	return left, nil
}

// rebuilder builds the views of one kind.
type rebuilder struct {
	*Store
	m            *mount
	by           *Collection // the collection that adopts new objects, or nil
	prefix       string      // begins the names of new objects
	held         heldRecords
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

// The "all" method builds the views of the given records concurrently.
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
	keys = r.withUniqueNames(r.admitted(keys))
	// Workers are reused, because a new goroutine for each record would have to grow its stack again.
	group, ctx := errgroup.WithContext(ctx)
	workers, decoded := min(rebuildParallel, len(keys)), semaphore.NewWeighted(rebuildBytes)
	for first := range workers {
		group.Go(func() error {
			for i := first; i < len(keys); i += workers {
				size := min(int64(len(r.held[keys[i]].Data)), rebuildBytes)
				if err := decoded.Acquire(ctx, size); err != nil {
					return err
				}
				err := r.one(ctx, keys[i])
				if decoded.Release(size); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// admitted filters out new records that might exceed the collection's limit. Near the
// limit, objects must be created one at a time, so those records are ingested individually.
func (r *rebuilder) admitted(keys []atproto.Key) []atproto.Key {
	if r.m.Default {
		return keys
	}
	remaining := 0
	if r.by != nil {
		remaining = r.by.MaxItems - len(r.ids) - limitMargin
	}
	return slices.DeleteFunc(keys, func(key atproto.Key) bool {
		if r.ids[key.RKey] != nil {
			return false
		}
		if remaining--; remaining >= 0 {
			return false
		}
		r.leave(key)
		return true
	})
}

// withUniqueNames filters out records that map to the same object name as another record. It keeps
// such a record only if the record's object had that name before the views were lost.
func (r *rebuilder) withUniqueNames(keys []atproto.Key) []atproto.Key {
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

// nameOf returns the name of a record's object.
func (r *rebuilder) nameOf(key atproto.Key) string {
	if id := r.ids[key.RKey]; id != nil {
		return id.Name
	}
	return objectdb.PrefixedName(r.prefix, key.RKey)
}

// presetInSync sets status.record.direction to InSync if the record already has the object's
// status. Otherwise the publisher would need another transaction for each object to set the
// direction. It also marks the stamp, so that the publisher does not even read the new view.
func (s *Store) presetInSync(obj runtime.Object, st *objectdb.Stamp) error {
	if st.Invalid != "" {
		return nil
	}
	ours, err := s.translate.RenderedStatus(objectdb.View{Stamp: *st}, obj)
	if err != nil || ours != st.Status {
		return err
	}
	st.CreatedInSync = true
	if rs := s.mapper.RecordStatus(obj); rs != nil {
		rs.Direction = mapping.InSync
		s.mapper.SetRecordStatus(obj, rs)
	}
	return nil
}

// rebuildParallel is the number of concurrent transactions of a rebuild. etcd and PostgreSQL commit
// concurrent transactions in one batch, with one flush to the disk.
const rebuildParallel = 128

// rebuildBytes limits the total size of the records that a rebuild has decoded at one time.
const rebuildBytes = 512 << 10

// The "one" method builds the view of a single record. It uses a separate transaction, so that the
// view has its own etcd revision. If several views shared a revision, a cache could receive the
// first view and conclude that the revision was complete. A watch that started at that revision
// would never report the other views (invariant I7 in doc.go).
//
// The transaction's conditions fail if a concurrent write is in progress. The record is then
// ingested individually later.
func (r *rebuilder) one(ctx context.Context, key atproto.Key) error {
	if err := r.m.awaitAllowance(ctx); err != nil {
		return err
	}
	id := r.ids[key.RKey]
	ref, uri := objectdb.RefOf(r.db.ResourcePrefix, r.m.Workspace, r.nameOf(key)), objectdb.URIOf(r.m.Repo.DID(), key)
	var by *child
	if r.by.adopts(id) {
		by = &child{of: r.by, in: r.m}
	}
	obj, st, err := r.objectFromRecord(r.m, ref, uri, id, by, r.held[key].Decode(), r.export.Rev, r.lastDeletion)
	if err != nil {
		return err
	}
	if err := r.presetInSync(obj, &st); err != nil {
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
			return r.overQuota(ctx, uri, v)
		}
		defer func() { done(made) }()
	}
	made, err = r.db.PutExported(ctx, v)
	return r.leaveIfMoved(uri.Key, err)
}

// leaveIfMoved sets a record aside to be ingested individually, if err reports a concurrent change.
// It returns any other error.
func (r *rebuilder) leaveIfMoved(key atproto.Key, err error) error {
	if !errors.Is(err, objectdb.ErrMoved) {
		return err
	}
	r.leave(key)
	return nil
}

// overQuota marks a record as waiting for capacity. Ingesting such records individually would cost
// one PDS request each.
func (r *rebuilder) overQuota(ctx context.Context, uri objectdb.URI, v *objectdb.ExportedView) error {
	if err := r.db.Holds(ctx, v.Cmps); err != nil {
		return r.leaveIfMoved(uri.Key, err)
	}
	r.m.undefer(uri.Key, uri.String())
	r.m.markOverLimit(uri.Key, v.Size)
	return nil
}
