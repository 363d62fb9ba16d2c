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

// Get answers from the view once the PDS has confirmed that the record is what
// the view shows (I7). With a resourceVersion, and for internal callers, it never
// asks the PDS.
func (s *Store) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	ws, request := workspaces.From(ctx)
	if opts.ResourceVersion != "" || !request || ws == workspaces.All {
		return s.Interface.Get(ctx, key, opts, out)
	}
	ref, err := s.ref(key)
	if err != nil {
		return err
	}
	sn, err := s.current(ctx, ref)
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

// current is the snapshot of an object that is as new as its record is now. For a
// name that has no view the whole workspace is brought up first.
func (s *Store) current(ctx context.Context, ref objectdb.Ref) (objectdb.Snapshot, error) {
	sn, ask, err := s.lookAndAsk(ctx, ref)
	if err != nil {
		return objectdb.Snapshot{}, err
	}
	s.remember(ref, sn)
	if !sn.Exists() {
		if err := s.hub.barrier(workspaces.With(ctx, ref.Workspace)); err != nil {
			return objectdb.Snapshot{}, err
		}
		if sn, err = s.db.Read(ctx, ref); err == nil && !sn.Exists() {
			err = s.notLost(ctx, ref)
		}
		return sn, err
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
	cid, err := ask.answer(ctx, m, uri)
	if err != nil {
		return sn, s.hub.staleOr(ctx, m, err)
	}
	if cid == sn.Stamp.CID {
		return sn, nil
	}
	s.hub.step("get.before-ingest")
	if err := s.ingest(ctx, m, uri.Key, ingestOptions{wait: true}); err != nil {
		return sn, s.hub.staleOr(ctx, m, err)
	}
	return s.db.Read(ctx, ref)
}

// mountFor is the mount of a record's repository.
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

// GetCurrentResourceVersion runs the barrier first, as the Cacher's does.
func (s *Store) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	return cacheStorage{s.Interface, s.hub}.GetCurrentResourceVersion(ctx)
}

// GetList runs the barrier for a list that asks for the newest state; any other
// is the stock store's.
func (s *Store) GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error {
	if opts.ResourceVersion == "" && startsNow(opts, key) {
		if err := s.hub.barrier(ctx); err != nil {
			return readError(err)
		}
	}
	return s.Interface.GetList(ctx, key, opts, list)
}

// startsNow tells a list of the newest state from the later pages of one.
func startsNow(opts storage.ListOptions, key string) bool {
	if opts.Predicate.Continue == "" {
		return true
	}
	_, rv, err := storage.DecodeContinue(opts.Predicate.Continue, key)
	return err == nil && rv <= 0
}

// recordFetch is a getRecord of a GET. It may be asked while the view is read, for
// the record that the object had when it was last looked at: both reads lie
// within the request, so where the CIDs agree the view is as new as the request
// (I7), whichever came first. The two take about as long as one then.
type recordFetch struct {
	asked bool
	uri   objectdb.URI
	cid   string
	err   error
}

// lookAndAsk reads the view, and asks for the record that the object had when it
// was last looked at. The question goes out first: the PDS takes longer to answer
// than etcd. It is given up where the view turns out to be of no such record.
func (s *Store) lookAndAsk(ctx context.Context, ref objectdb.Ref) (sn objectdb.Snapshot, q recordFetch, err error) {
	m, uri := s.recordOf(ref)
	if m == nil {
		sn, err = s.db.Read(ctx, ref)
		return sn, q, err
	}
	asking, giveUp := context.WithCancel(ctx)
	defer giveUp()
	looked := make(chan struct{})
	go func() {
		defer close(looked)
		if sn, err = s.db.Read(ctx, ref); err != nil || sn.Stamp.Orphaned() || sn.Stamp.URI != uri.String() {
			giveUp()
		}
	}()
	q = recordFetch{asked: true, uri: uri}
	q.cid, q.err = cidOf(asking, m, uri)
	<-looked
	return sn, q, err
}

// recordOf is the record that the object had when it was last looked at, and the
// mount that can be asked for it; nil: none.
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

// answer is the record's CID now, "" where there is none.
func (q recordFetch) answer(ctx context.Context, m *mount, uri objectdb.URI) (string, error) {
	if !q.asked || q.uri != uri {
		return cidOf(ctx, m, uri)
	}
	return q.cid, q.err
}

func cidOf(ctx context.Context, m *mount, uri objectdb.URI) (string, error) {
	rec, err := m.Repo.GetRecord(ctx, uri.Key)
	if errors.Is(err, atproto.ErrRecordNotFound) {
		m.answered("", nil)
		return "", nil
	}
	m.answered("", err)
	if err != nil {
		return "", err
	}
	return rec.CID, nil
}

// cidIn a record; "": there is none.
func cidIn(rec *atproto.Record) string {
	if rec == nil {
		return ""
	}
	return rec.CID
}

// recordsKnown is how many objects' records are remembered: names come and go, and
// a question that is not asked ahead costs a moment.
const recordsKnown = 16384

// remember keeps which record an object has, for the next question.
func (s *Store) remember(ref objectdb.Ref, sn objectdb.Snapshot) {
	if uri, ok := objectdb.ParseURI(sn.Stamp.URI); ok && sn.Exists() && !sn.Stamp.Orphaned() {
		s.records.Add(ref.Key, uri)
	} else {
		s.records.Remove(ref.Key)
	}
}
