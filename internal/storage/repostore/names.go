package repostore

import (
	"context"
	"fmt"
	"maps"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// This file chooses the name of a record's new object, and tracks the records whose name is in use.

// namePrefix returns the prefix for the new objects of a collection, which may be nil. The records of
// the default repository have none, even if another AtprotoRepo for the same account has a collection.
func (m *mount) namePrefix(c *Collection) string {
	if c == nil || c.NamePrefix == "" {
		return ""
	}
	if home := m.hub.defaultMount(m.Workspace); home != nil && home.Repo.DID() == m.Repo.DID() {
		return ""
	}
	return c.NamePrefix
}

// withNameAdvice adds a remedy to the refusal of a write to a followed record. The user may not have
// meant that record, but an object of their own with the same name.
func (m *mount) withNameAdvice(uri objectdb.URI, err error) error {
	c := m.collection(uri.Collection)
	if c == nil || m.Default || m.Access != AccessRead || m.Withheld || err == nil {
		return err // In a writable repository, deleting the collection would delete its records.
	}
	return fmt.Errorf("%w; to use this name for your own object instead, delete %s %q, which ends any guests of its objects, "+
		"and create it again with a new spec.namePrefix", err, c.Owner.Kind, c.Owner.Name)
}

// readForIngest reads the object that a record has or would get. If the caller names an object that
// has an open intent for the record, it reads that object instead.
func (s *Store) readForIngest(ctx context.Context, m *mount, uri objectdb.URI, named *objectdb.Ref) (objectdb.Ref, objectdb.Snapshot, error) {
	if named != nil {
		ref, sn, err := s.db.ReadByRecord(ctx, m.Workspace, uri, named)
		if err != nil || sn.Writes(uri) || sn.Identity != nil && sn.Identity.Name == ref.Name {
			return ref, sn, err
		}
	}
	return s.db.FindByRecord(ctx, m.Workspace, uri, m.namePrefix(m.collection(uri.Collection)))
}

// deferKey remembers a record whose name belongs to another object. The record cannot be served
// until that object is deleted.
func (m *mount) deferKey(key atproto.Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deferred[key] = true
}

func (m *mount) undefer(key atproto.Key, uri string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.deferred, key)
	delete(m.conflicts, uri)
	m.overLimit[key.Collection].Remove(key)
}

func (m *mount) deferredKeys() map[atproto.Key]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.deferred)
}

// needsIngest reports whether the name of a deferred record has become free. It reads only etcd, so
// deferred records cause no PDS requests. It need not check that the record still exists, because an
// event would report the record's deletion.
func (m *mount) needsIngest(ctx context.Context, key atproto.Key) (bool, error) {
	s := m.hub.storeFor(key.Collection)
	if s == nil {
		return false, nil
	}
	uri := objectdb.URIOf(m.Repo.DID(), key)
	ref, sn, err := s.readForIngest(ctx, m, uri, nil)
	switch {
	case err != nil:
		return false, err
	case !sn.Exists():
		return true, nil
	case sn.Stamp.URI != uri.String():
		m.renameConflict(uri.String(), ref.Name)
	case !sn.Stamp.Orphaned(): // A user or another replica has given the record an object.
		m.undefer(key, uri.String())
	}
	return false, nil
}

// renameConflict updates the name for which a record waits, which changes with the prefix.
func (m *mount) renameConflict(uri, name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.conflicts[uri]; ok {
		m.conflicts[uri] = name
	}
}

// conflict remembers a record whose name is used by another object.
func (m *mount) conflict(key atproto.Key, uri, name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conflicts[uri] = name
	m.deferred[key] = true
	m.overLimit[key.Collection].Remove(key) // The record now waits for its name, not for capacity.
}
