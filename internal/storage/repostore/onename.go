package repostore

import (
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/storage/explicit"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A request for one name waits only for the repositories that could serve an object with that name.
// An account that the workspace follows under another prefix therefore cannot delay or fail it.

// awaitName is called for a name without a view. It returns a snapshot that reflects every record
// that should have an object with that name (invariant I7 in doc.go).
func (s *Store) awaitName(ctx context.Context, ref objectdb.Ref) (objectdb.Snapshot, error) {
	h, ws := s.hub, ref.Workspace
	mounts := slices.DeleteFunc(h.mountsIn(ws), func(m *mount) bool {
		return !m.Default && !m.collection(s.mapper.Collection()).mayName(ref.Name)
	})
	expected := slices.DeleteFunc(h.expectedIn(ws), func(r ExpectedRepo) bool {
		return r.Secondary && !h.collectionOf(collectionKey{ws, r.Name, s.mapper.Collection()}).mayName(ref.Name)
	})
	unread, err := h.await(ctx, ws, mounts, expected)
	if err != nil {
		return objectdb.Snapshot{}, err
	}
	sn, err := s.db.Read(ctx, ref)
	if err != nil || sn.Exists() || len(unread) == 0 {
		return sn, err
	}
	if err := s.restoreLostView(ctx, ref, unread); err != nil {
		return objectdb.Snapshot{}, err
	}
	return s.db.Read(ctx, ref)
}

// mayName reports whether a collection could give the name to a new object. c may be nil.
func (c *Collection) mayName(name string) bool {
	return c != nil && strings.HasPrefix(name, c.NamePrefix)
}

// oneNameStorage tells the barrier about a list or a watch that selects one name, as `kubectl wait`
// sends them. The Cacher runs the barrier without the request's key.
type oneNameStorage struct {
	explicit.Interface
	store *Store
}

// oneName is the context value of such a request.
type oneName struct {
	store *Store
	ref   objectdb.Ref
}

type oneNameKey struct{}

func (s oneNameStorage) scoped(ctx context.Context, key string, opts storage.ListOptions) context.Context {
	if opts.Recursive {
		return ctx
	}
	ref, err := s.store.ref(key)
	if err != nil {
		return ctx // The inner storage reports the error.
	}
	return context.WithValue(ctx, oneNameKey{}, oneName{s.store, ref})
}

// GetList implements storage.Interface.
func (s oneNameStorage) GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error {
	return s.Interface.GetList(s.scoped(ctx, key, opts), key, opts, list)
}

// Watch implements storage.Interface.
func (s oneNameStorage) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	return s.Interface.Watch(s.scoped(ctx, key, opts), key, opts)
}
