package repostore

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/util/kstatus"
)

// createFromRecord handles a record that has no view. It creates an object in any of these cases:
//   - The record had an object before the views were lost.
//   - The repository is the workspace's default.
//   - A collection has capacity for the record.
func (s *Store) createFromRecord(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rec *atproto.Record, rev string, g objectdb.Guard) error {
	collection := m.collection(uri.Collection)
	if sn.Identity == nil && collection == nil && !m.Default {
		m.undefer(uri.Key, uri.String())
		return nil // Records of other repositories get an object only through an explicit binding.
	}
	if sn.Identity == nil && ref.Name != objectdb.PrefixedName(m.namePrefix(collection), uri.RKey) {
		return objectdb.ErrMoved // The collection has changed since the name was chosen.
	}
	detached, err := s.db.IsDetached(ctx, ref.Workspace, uri)
	if err != nil {
		return err
	}
	if detached {
		m.undefer(uri.Key, uri.String())
		return nil
	}
	var by *child
	if collection.adopts(sn.Identity) {
		by = &child{of: collection, in: m}
	}
	if sn.Identity == nil && !m.Default {
		done, err := s.admit(ctx, m, by)
		if errors.Is(err, errFull) {
			return s.waitForCapacity(ctx, m, uri, g, 0)
		}
		if err != nil {
			return err
		}
		defer done()
	}
	obj, st, err := s.objectFromRecord(m, ref, uri, sn.Identity, by, rec, rev, sn.Deleted)
	if err != nil {
		return err
	}
	if sn.Identity == nil {
		done, size, err := s.reserveQuota(ctx, ref, obj)
		if errors.Is(err, errFull) {
			return s.waitForCapacity(ctx, m, uri, g, size)
		}
		if err != nil {
			return err
		}
		g.Made = new(int64)
		defer func() { done(*g.Made) }()
	}
	s.hub.step("appear.before-write")
	if by != nil {
		g.Also = append(g.Also, by.compares(s)...)
	}
	if sn.Identity == nil {
		err = s.bindView(ctx, m, ref, objectdb.View{}, uri, obj, st, g, nil)
	} else {
		g.Also = append(g.Also, s.db.Identified(ref.Workspace, uri)) // A missing identity means that only the object was deleted; see deletesOnlyView.
		err = s.db.PutView(ctx, ref, objectdb.View{}, obj, st, g, nil)
	}
	if err != nil {
		if errors.Is(err, objectdb.ErrMoved) && by != nil {
			if _, cerr := s.hub.closedCollection(ctx, m, uri.Collection, collection); cerr != nil {
				return cerr
			}
		}
		return unlessClosing(err)
	}
	m.undefer(uri.Key, uri.String())
	return nil
}

// waitForCapacity marks a record as waiting, because a limit prevents the creation of its object.
// The argument size is the object's size in bytes.
//
// The record may have been deleted since it was read. If a deleted record were marked, it would
// stay marked forever. The function therefore checks the conditions in g before it marks the
// record.
func (s *Store) waitForCapacity(ctx context.Context, m *mount, uri objectdb.URI, g objectdb.Guard, size int) error {
	if err := s.db.Holds(ctx, g.Also); err != nil {
		return err
	}
	m.undefer(uri.Key, uri.String())
	m.markOverLimit(uri.Key, size)
	return nil
}

// objectFromRecord builds the object for a record that has no view. Either the record is new, or
// its view was lost. If c is not nil, the object becomes a child of that collection.
func (s *Store) objectFromRecord(m *mount, ref objectdb.Ref, uri objectdb.URI, id *objectdb.Identity, c *child, rec *atproto.Record, rev, lastDeletion string) (runtime.Object, objectdb.Stamp, error) {
	return s.withinAllowance(m, rec, func(rec *atproto.Record) (runtime.Object, objectdb.Stamp, error) {
		return s.newObject(m, ref, uri, id, c, rec, rev, lastDeletion)
	})
}

func (s *Store) newObject(m *mount, ref objectdb.Ref, uri objectdb.URI, id *objectdb.Identity, c *child, rec *atproto.Record, rev, lastDeletion string) (runtime.Object, objectdb.Stamp, error) {
	now := s.hub.clock.Now()
	obj := s.mapper.New()
	accessor, err := meta.Accessor(obj)
	if err != nil {
		return nil, objectdb.Stamp{}, err
	}
	accessor.SetName(ref.Name)
	accessor.SetUID(uuid.NewUUID())
	if id != nil && id.UID != "" {
		accessor.SetUID(id.UID)
	}
	seen := now
	if first := id.FirstSeen(now); !first.IsZero() {
		seen = first
	}
	accessor.SetCreationTimestamp(mapping.CreatedAt(rec.Value, seen))
	if s.annotated {
		mapping.Annotate(accessor, ref.Workspace)
	}
	s.translate.BumpGeneration(accessor)
	if conditions := s.mapper.Conditions(obj); conditions != nil {
		kstatus.SetHealth(conditions, kstatus.Unobserved(), accessor.GetGeneration(), now)
	}
	b := mapping.Binding{RepoName: s.hub.repoName(ref.Workspace, uri.DID)}
	if c != nil {
		c.of.adopt(accessor)
		b.RepoName = m.Name // The account can have several AtprotoRepos, so use the collection's.
	}
	if ref.Name != uri.RKey {
		b.URI = uri.String()
	}
	s.mapper.SetBinding(obj, b)
	st := objectdb.Stamp{URI: uri.String()}
	if err := s.translate.Pull(obj, &st, rec, rev); err != nil {
		return nil, objectdb.Stamp{}, err
	}
	if st.Invalid == "" {
		sight := s.sight(rec.Value, id)
		sight.Ours = sight.Ours && m.published()
		sight.AbsentAt = new(m.absentAt(lastDeletion))
		s.mapper.FirstSight(obj, sight)
	}
	// A rollback can bring back a record that was deleted after the backup was taken. Put the
	// object of such a record on hold, so that no guest is rented for it.
	st.Held = id == nil && m.revives(rec) && rev < ptr.Deref(m.rolledBackFrom.Load(), "")
	s.translate.ShowHold(obj, st)
	err = s.followStatus(m, obj, objectdb.Stamp{}, &st, rec)
	return obj, st, err
}

// sight returns the information that a mapper needs to initialize a new object. If id is
// not nil, it is the record's identity from before the views were lost.
func (s *Store) sight(record map[string]any, id *objectdb.Identity) mapping.Sight {
	now := s.hub.clock.Now()
	return mapping.Sight{Record: record, Ours: id != nil, Now: now, First: id.FirstSeen(now)}
}

// published reports whether this installation published the statuses in the repository's records.
// If the installation has no write access, the statuses come from the account's owner. A repository
// also counts as writable if write access has been requested but not verified yet.
func (m *mount) published() bool { return m.Access == AccessReadWrite || m.Withheld }
