package repostore

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Get returns the view after the PDS has confirmed that the view matches the record (invariant I7
// in doc.go). It does not contact the PDS if the request has a resourceVersion, is marked with TrustView,
// or comes from an internal caller.
func (s *Store) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	ws, request := workspaces.From(ctx)
	if opts.ResourceVersion != "" || !request || ws == workspaces.All {
		return s.Interface.Get(ctx, key, opts, out)
	}
	ref, err := s.ref(key)
	if err != nil {
		return err
	}
	var sn objectdb.Snapshot
	if trustsView(ctx) {
		sn, err = s.db.Read(ctx, ref)
	}
	if err == nil && !sn.Exists() { // Only the PDS can confirm an absence.
		sn, err = s.current(ctx, ref)
	}
	if err != nil {
		return s.fail(err, ref)
	}
	if !sn.Exists() {
		if opts.IgnoreNotFound {
			return runtime.SetZeroValue(out)
		}
		return storage.NewKeyNotFoundError(s.db.Keys.View(ref), 0)
	}
	return s.db.MoveInto(sn.View, out)
}

// The "current" method returns a snapshot of an object. The snapshot reflects every change that was
// made to the object's record before the call. If the object has no view, the method first waits for
// the repositories that could serve its name.
func (s *Store) current(ctx context.Context, ref objectdb.Ref) (objectdb.Snapshot, error) {
	sn, fetch, err := s.readViewAndRecord(ctx, ref)
	if err != nil {
		return objectdb.Snapshot{}, err
	}
	s.remember(ref, sn)
	if !sn.Exists() {
		return s.awaitName(ctx, ref)
	}
	if !sn.Stamp.Bound() || sn.Stamp.Orphaned() {
		return sn, nil
	}
	m, uri, err := s.mountFor(ref.Workspace, sn.Stamp.URI)
	if errors.Is(err, ErrNotMounted) {
		return sn, s.hub.unmounted(ctx, ref.Workspace, uri)
	}
	if err != nil {
		return objectdb.Snapshot{}, err
	}
	if m.Access == AccessNone {
		return sn, nil
	}
	limited, cancel := m.limitRead(ctx)
	defer cancel()
	cid, err := fetch.currentCID(limited, m, uri)
	if err != nil {
		return sn, s.hub.staleOr(ctx, m, err)
	}
	if cid == sn.Stamp.CID {
		return sn, nil
	}
	s.hub.step("get.before-ingest")
	if err := s.ingest(limited, m, uri.Key, ingestOptions{wait: true}); err != nil {
		return sn, s.hub.staleOr(ctx, m, err)
	}
	return s.db.Read(ctx, ref)
}

// mountFor returns the mount of a record's repository, and the parsed URI.
func (s *Store) mountFor(ws, uri string) (*mount, objectdb.URI, error) {
	u, ok := objectdb.ParseURI(uri)
	if !ok {
		return nil, objectdb.URI{}, errors.New("the view has a malformed URI")
	}
	if m := s.hub.mountOf(ws, u.DID); m != nil {
		return m, u, nil
	}
	return nil, u, notMounted(u)
}

// GetCurrentResourceVersion runs the barrier, then returns etcd's revision.
func (s *Store) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	return cacheStorage{s.Interface, s.hub}.GetCurrentResourceVersion(ctx)
}

// GetList runs the barrier if the list asks for the newest state. The upstream store then serves
// the list.
func (s *Store) GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error {
	if opts.ResourceVersion == "" && startsNow(opts, key) {
		if err := s.hub.barrier(ctx); err != nil {
			return readError(err)
		}
	}
	return s.Interface.GetList(ctx, key, opts, list)
}

// startsNow reports whether a list reads the newest state, as opposed to continuing at the revision
// of an earlier page.
func startsNow(opts storage.ListOptions, key string) bool {
	if opts.Predicate.Continue == "" {
		return true
	}
	_, rv, err := storage.DecodeContinue(opts.Predicate.Continue, key)
	return err == nil && rv <= 0
}

// recordFetch is the result of the getRecord call for a GET request. To save time, the server can
// read the record and the view in parallel. The order of the two reads does not matter, because
// both happen during the request. If the record and the view have the same CID, the view was
// current at some time during the request (invariant I7 in doc.go).
type recordFetch struct {
	fetched bool
	uri     objectdb.URI
	cid     string
	err     error
}

// readViewAndRecord reads the view and the record in parallel. It uses the record URI that was
// cached when the object was last read. The PDS request is sent first, because the PDS is slower
// than etcd. That request is canceled if the view is no longer bound to the record.
func (s *Store) readViewAndRecord(ctx context.Context, ref objectdb.Ref) (sn objectdb.Snapshot, q recordFetch, err error) {
	m, uri := s.recordOf(ref)
	if m == nil {
		sn, err = s.db.Read(ctx, ref)
		return sn, q, err
	}
	fetchCtx, cancel := m.limitRead(ctx)
	defer cancel()
	viewRead := make(chan struct{})
	go func() {
		defer close(viewRead)
		if sn, err = s.db.Read(ctx, ref); err != nil || sn.Stamp.Orphaned() || sn.Stamp.URI != uri.String() {
			cancel()
		}
	}()
	q = recordFetch{fetched: true, uri: uri}
	q.cid, q.err = cidOf(fetchCtx, m, uri)
	<-viewRead
	return sn, q, err
}

// recordOf returns an object's record URI and the mount of the record's repository. The URI was
// cached when the object was last read. The mount is nil if the URI is unknown or the repository
// cannot be read.
func (s *Store) recordOf(ref objectdb.Ref) (*mount, objectdb.URI) {
	known, ok := s.records.Get(ref.Key)
	if !ok {
		return nil, objectdb.URI{}
	}
	uri := known.(objectdb.URI)
	m := s.hub.mountOf(ref.Workspace, uri.DID)
	if m == nil || m.Access == AccessNone {
		return nil, objectdb.URI{}
	}
	return m, uri
}

// currentCID returns the record's current CID, or "" if the record does not exist. It calls the PDS
// unless q already fetched this record.
func (q recordFetch) currentCID(ctx context.Context, m *mount, uri objectdb.URI) (string, error) {
	if !q.fetched || q.uri != uri {
		return cidOf(ctx, m, uri)
	}
	return q.cid, q.err
}

func cidOf(ctx context.Context, m *mount, uri objectdb.URI) (string, error) {
	rec, err := m.Repo.GetRecord(ctx, uri.Key)
	if errors.Is(err, atproto.ErrRecordNotFound) {
		m.noteResponse("", nil)
		return "", nil
	}
	m.noteResponse("", err)
	if err != nil {
		return "", err
	}
	return rec.CID, nil
}

// cidIn returns the CID of rec, or "" if rec is nil.
func cidIn(rec *atproto.Record) string {
	if rec == nil {
		return ""
	}
	return rec.CID
}

// recordsKnown is the capacity of the cache of record URIs. The cache is bounded because objects
// are constantly created and deleted. A miss only means that the two reads of a GET run
// sequentially.
const recordsKnown = 16384

// remember caches an object's record URI for the next GET.
func (s *Store) remember(ref objectdb.Ref, sn objectdb.Snapshot) {
	if uri, ok := objectdb.ParseURI(sn.Stamp.URI); ok && sn.Exists() && !sn.Stamp.Orphaned() {
		s.records.Add(ref.Key, uri)
	} else {
		s.records.Remove(ref.Key)
	}
}
