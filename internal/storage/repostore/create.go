package repostore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
)

// Create creates an object. If the object is bound to a repository, Create also creates its record.
func (s *Store) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	ref, err := s.ref(key)
	if err != nil {
		return err
	}
	if version, err := s.db.Versioner.ObjectResourceVersion(obj); err == nil && version != 0 {
		return storage.ErrResourceVersionSetOnCreate
	}
	if ttl != 0 {
		return s.fail(ErrTTL, ref)
	}
	// Like the upstream store, clear the resourceVersion of the caller's object.
	if err := s.db.Versioner.PrepareObjectForStorage(obj); err != nil {
		return fmt.Errorf("prepare object for storage: %w", err)
	}
	if out == nil {
		out = s.mapper.New()
	}
	ctx, release := s.hub.withTicket(ctx, writequeue.User)
	defer release()
	err = s.create(ctx, ref, obj.DeepCopyObject(), out)
	return stripRetryAfter(ctx, obj, s.fail(err, ref))
}

func (s *Store) create(ctx context.Context, ref objectdb.Ref, obj, out runtime.Object) error {
	accessor, err := meta.Accessor(obj)
	if err != nil {
		return err
	}
	if _, err := takeResume(accessor); err != nil {
		return err
	}
	if s.annotated {
		mapping.Annotate(accessor, ref.Workspace)
	}
	if s.mapper.ManagesGeneration() {
		accessor.SetGeneration(1)
	}
	m, uri, follow, err := s.bind(ctx, ref, obj)
	if err != nil {
		return err
	}
	// An object with the Retain policy can be recreated whether or not its record still exists. An
	// existing record is adopted, and a missing record is created.
	retains, takes, sent := s.mapper.Binding(obj).Retain, false, obj
	obj = s.initialized(sent, follow)
	for i := range attempts {
		sn, err := s.db.Read(ctx, ref)
		if err != nil {
			return err
		}
		if sn.Exists() {
			if sn, err = s.current(ctx, ref); err != nil { // The view's record may have been deleted.
				return err
			}
		}
		if sn.Exists() {
			return storage.NewKeyExistsError(s.db.Keys.View(ref), 0)
		}
		done := again
		switch {
		case m == nil:
			done, err = s.createPrivate(ctx, ref, obj, out)
		case takes:
			done, err = s.takeOver(ctx, ref, m, uri, obj, out)
		case follow:
			done, err = s.follow(ctx, ref, objectdb.View{}, m, uri, obj, out)
		case sn.Intent != nil:
			err = s.awaitIntent(ctx, ref, sn.Intent, nil)
		default:
			done, err = s.createRecord(ctx, ref, m, uri, obj, out)
		}
		if retains && (errors.Is(err, ErrDetachedExists) || errors.Is(err, ErrNoSuchRecord) && writable(m) == nil) {
			retains, follow = false, !follow
			takes = follow
			obj = s.initialized(sent, follow)
			continue
		}
		if done == finished || err != nil {
			return err
		}
		if err := s.backOff(ctx, i); err != nil {
			return err
		}
	}
	return s.contended(ref)
}

// initialized returns an initialized copy of a new object. An object that follows a record is
// initialized later, from that record.
func (s *Store) initialized(obj runtime.Object, follow bool) runtime.Object {
	obj = obj.DeepCopyObject()
	if !follow {
		s.mapper.FirstSight(obj, s.sight(nil, nil))
	}
	return obj
}

func (s *Store) createPrivate(ctx context.Context, ref objectdb.Ref, obj, out runtime.Object) (outcome, error) {
	s.mapper.SetRecordStatus(obj, nil)
	err := s.db.PutView(ctx, ref, objectdb.View{}, obj, objectdb.Stamp{}, objectdb.Guard{}, out)
	if errors.Is(err, objectdb.ErrMoved) {
		return again, nil
	}
	return finished, unanswered(err)
}

func (s *Store) createRecord(ctx context.Context, ref objectdb.Ref, m *mount, uri objectdb.URI, obj, out runtime.Object) (outcome, error) {
	done, err := s.try(ctx, publicWrite{op: objectdb.OpCreate, ref: ref, mount: m, uri: uri, obj: obj, direction: mapping.Created}, out)
	if done == finished || err != nil {
		return finished, err
	}
	// A detached record exists but has no object.
	detached, err := s.db.IsDetached(ctx, ref.Workspace, uri)
	if err != nil {
		return finished, err
	}
	if detached {
		return finished, fmt.Errorf("%w: %s; set spec.record.uri to it to bind it again", ErrDetachedExists, uri)
	}
	return retryOr(s.occupied(ctx, m, ref, uri))
}

// occupied returns an error if the record already exists and will not be bound to this object by an
// ingest. If it returns nil, the caller should retry the create request.
func (s *Store) occupied(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI) error {
	_, sn, err := s.db.ReadByRecord(ctx, ref.Workspace, uri, &ref)
	switch {
	case err != nil:
		return err
	case sn.BoundElsewhere(ref):
		return s.stillServed(ctx, ref, uri, sn.Identity)
	case sn.Identity != nil, sn.Intent != nil, m.Default && !sn.Exists():
		return nil
	}
	cid, err := cidOf(ctx, m, uri)
	if err != nil || cid == "" {
		return err
	}
	return fmt.Errorf("%w: %s exists; set spec.record.uri to it to bind it", ErrBinding, uri)
}

// stillServed returns an error unless the object with the identity id has ended with its record.
func (s *Store) stillServed(ctx context.Context, ref objectdb.Ref, uri objectdb.URI, id *objectdb.Identity) error {
	if _, err := s.current(ctx, objectdb.RefOf(s.db.ResourcePrefix, ref.Workspace, id.Name)); err != nil {
		return err
	}
	_, sn, err := s.db.ReadByRecord(ctx, ref.Workspace, uri, &ref)
	if err != nil || !sn.BoundElsewhere(ref) {
		return err
	}
	return servedAlready(uri, sn.Identity)
}

func servedAlready(uri objectdb.URI, id *objectdb.Identity) error {
	return fmt.Errorf("%w: %s is already served as %q", ErrBinding, uri, id.Name)
}

// bind selects the repository for obj's record, and sets the binding on obj. The mount is nil if
// the object has no record. The result follow is true if obj references an existing record.
func (s *Store) bind(ctx context.Context, ref objectdb.Ref, obj runtime.Object) (m *mount, uri objectdb.URI, follow bool, err error) {
	b := s.mapper.Binding(obj)
	if b.Private {
		return nil, objectdb.URI{}, false, nil
	}
	if b.RepoName == "" {
		if m, err = s.defaultFor(ref, obj); m == nil || err != nil {
			return nil, objectdb.URI{}, false, err
		}
		b.RepoName = m.Name
		s.mapper.SetBinding(obj, b)
	} else if m = s.hub.mountNamed(ref.Workspace, b.RepoName); m == nil {
		if err := s.hub.mountsLoaded(); err != nil {
			return nil, objectdb.URI{}, false, err
		}
		return nil, objectdb.URI{}, false, s.hub.noRepo(ctx, ref.Workspace, b.RepoName)
	}
	if m.Closing {
		return nil, objectdb.URI{}, false, beingDeleted(m.Name)
	}
	own := objectdb.URI{DID: m.Repo.DID()}
	own.Collection, own.RKey = s.mapper.Collection(), ref.Name
	if b.URI == "" {
		return m, own, false, writable(m)
	}
	uri, ok := objectdb.ParseURI(b.URI)
	switch {
	case !ok || uri.Collection != own.Collection:
		return nil, objectdb.URI{}, false, fmt.Errorf("%w: uri %q does not name a record of %s", ErrBinding, b.URI, own.Collection)
	case uri.DID != own.DID:
		return nil, objectdb.URI{}, false, fmt.Errorf("%w: uri %q is not in the repository %s of AtprotoRepo %q", ErrBinding, b.URI, own.DID, m.Name)
	case m.Access == AccessNone:
		return nil, objectdb.URI{}, false, writable(m)
	}
	return m, uri, true, nil
}

// defaultFor returns the repository of an object that names none. The mount is nil if the object
// gets no record.
func (s *Store) defaultFor(ref objectdb.Ref, obj runtime.Object) (*mount, error) {
	m := s.hub.defaultMount(ref.Workspace)
	if m == nil {
		err := s.hub.noDefault(ref.Workspace)
		if err == nil && s.requiresRecord(obj) {
			err = fmt.Errorf("%w: spec.private is false, but there is no default AtprotoRepo: create one, or name another one in spec.record", ErrNoSuchRepo)
		}
		return nil, err
	}
	if chooser, ok := s.mapper.(mapping.Chooser); ok {
		return m, chooser.CheckDefault(obj)
	}
	return m, nil
}

func (s *Store) requiresRecord(obj runtime.Object) bool {
	chooser, ok := s.mapper.(mapping.Chooser)
	return ok && chooser.RequiresRecord(obj)
}

// writable returns an error unless the repository's access allows public writes.
func writable(m *mount) error {
	switch {
	case m.Access == AccessReadWrite:
		return nil
	case m.Asked:
		return fmt.Errorf("%w: AtprotoRepo %q can't be written yet: see its conditions", ErrNotMounted, m.Name)
	}
	return fmt.Errorf("%w: the access granted to AtprotoRepo %q is %s: to write its records, set its spec.access to "+
		"ReadWrite and specify credentials in spec.credentialsRef; see its Authorized condition for details",
		ErrAccess, m.Name, m.Access)
}

func notMounted(uri objectdb.URI) error {
	return fmt.Errorf("%w: no AtprotoRepo in this workspace currently serves %s", ErrNotMounted, uri.DID)
}

// follow binds obj to an existing record, and copies the record's declaration into obj. The
// argument v is the view to overwrite. That view either does not exist or holds a private object.
func (s *Store) follow(ctx context.Context, ref objectdb.Ref, v objectdb.View, m *mount, uri objectdb.URI, obj, out runtime.Object) (outcome, error) {
	sn, rec, rev, err := s.followable(ctx, ref, m, uri)
	if err != nil {
		return finished, err
	}
	before, err := s.translate.Declaration(obj)
	if err != nil {
		return finished, err
	}
	st := objectdb.Stamp{URI: uri.String()}
	if err := s.translate.Pull(obj, &st, rec, rev); err != nil {
		return finished, err
	}
	if !v.Exists() && st.Invalid == "" {
		s.mapper.FirstSight(obj, s.sight(rec.Value, nil))
	}
	err = s.bindView(ctx, m, ref, v, uri, obj, st, sn.GuardFor(uri), out)
	switch {
	case errors.Is(err, objectdb.ErrMoved):
		return again, nil
	case err == nil:
		s.warnReplaced(ctx, before, obj, uri)
	}
	return finished, unanswered(err)
}

// bindView calls PutView to bind an object to a record in the repository of the mount m. It fails
// if another object is already bound to that record.
func (s *Store) bindView(ctx context.Context, m *mount, ref objectdb.Ref, v objectdb.View, uri objectdb.URI, obj runtime.Object, st objectdb.Stamp, g objectdb.Guard, out runtime.Object) error {
	ok, err := s.hub.binding(ctx, m, func(notClosing clientv3.Cmp) (bool, error) {
		g.Also = append(append(g.Also, notClosing), s.db.Unbound(ref.Workspace, uri, g)...)
		err := s.db.PutView(ctx, ref, v, obj, st, g, out)
		if errors.Is(err, objectdb.ErrMoved) {
			return false, nil
		}
		return err == nil, err
	})
	if err == nil && !ok {
		err = objectdb.ErrMoved
	}
	return err
}

// takeOver creates an object that adopts the detached record with the same name. The client did not
// ask to follow that record, so the new object's declaration overwrites the declaration in the
// record. If the old declaration were kept, it could start guests that the user no longer wants.
func (s *Store) takeOver(ctx context.Context, ref objectdb.Ref, m *mount, uri objectdb.URI, obj, out runtime.Object) (outcome, error) {
	_, rec, rev, err := s.followable(ctx, ref, m, uri)
	if err != nil {
		return finished, err
	}
	was, st := obj.DeepCopyObject(), objectdb.Stamp{}
	if err := s.translate.Pull(was, &st, rec, rev); err != nil {
		return finished, err
	}
	same, err := s.translate.SameDeclaration(was, obj)
	if err != nil {
		return finished, err
	}
	if same || st.Invalid != "" { // nothing to replace, or no valid record to update
		return s.follow(ctx, ref, objectdb.View{}, m, uri, obj, out)
	}
	obj = obj.DeepCopyObject()
	s.mapper.FirstSight(obj, s.sight(rec.Value, nil))
	base := objectdb.View{Stamp: objectdb.Stamp{CID: st.CID, Remainder: st.Remainder}}
	done, err := s.try(ctx, publicWrite{op: objectdb.OpCreate, ref: ref, mount: m, uri: uri, base: base, obj: obj, direction: mapping.Pushed}, out)
	if done == finished && err == nil {
		warning.AddWarning(ctx, "", fmt.Sprintf("the detached record %s already existed: its declaration was replaced with this object's", uri))
	}
	return done, err
}

// followable reads the record that an object will follow, and checks that no other object is bound to it.
func (s *Store) followable(ctx context.Context, ref objectdb.Ref, m *mount, uri objectdb.URI) (sn objectdb.Snapshot, rec *atproto.Record, rev string, err error) {
	if _, sn, err = s.db.ReadByRecord(ctx, ref.Workspace, uri, &ref); err != nil {
		return sn, nil, "", err
	}
	if sn.Identity != nil {
		return sn, nil, "", servedAlready(uri, sn.Identity)
	}
	rec, commit, err := m.Repo.ProveRecord(ctx, uri.Key)
	m.noteResponse(commit.Rev, err)
	if err == nil && rec == nil {
		err = fmt.Errorf("%w: %s; create it first, or omit spec.record.uri to publish one", ErrNoSuchRecord, uri)
	}
	if err == nil && s.translate.IsIndex(uri.RKey, rec) {
		err = indexError(uri)
	}
	return sn, rec, commit.Rev, err
}

// warnReplaced warns the client if the declaration in its request was replaced by the declaration
// of the followed record.
func (s *Store) warnReplaced(ctx context.Context, declared []byte, obj runtime.Object, uri objectdb.URI) {
	empty, err := s.translate.Declaration(s.mapper.New())
	if err != nil || bytes.Equal(declared, empty) {
		return
	}
	if now, err := s.translate.Declaration(obj); err == nil && !bytes.Equal(declared, now) {
		warning.AddWarning(ctx, "", fmt.Sprintf("spec.record.uri follows %s: the record's declaration replaced the one in the request", uri))
	}
}
