package repostore

import (
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Collection serves a repository's records of one kind as objects. A workspace serves the records
// of its default repository in the same way. The objects are the collection's children. Each child
// has a label and a controller reference that identify the collection.
type Collection struct {
	// Owner is the controller reference that is set on each child.
	Owner metav1.OwnerReference
	// Label and Value are the key and value of the label that is set on each child.
	Label, Value string
	// MaxItems limits the number of objects for the repository's records of this kind. An object
	// also counts if a user bound it explicitly. At the limit, no more children are created. The
	// limit does not apply to the default repository.
	MaxItems int
	// NamePrefix begins the name of each new child. It does not apply to the default repository.
	NamePrefix string
}

func (c Collection) same(o Collection) bool {
	return c.Owner.UID == o.Owner.UID && c.Owner.Name == o.Owner.Name && c.Label == o.Label && c.Value == o.Value &&
		c.MaxItems == o.MaxItems && c.NamePrefix == o.NamePrefix
}

// adopt makes obj a child.
func (c *Collection) adopt(obj metav1.Object) {
	obj.SetOwnerReferences([]metav1.OwnerReference{*c.Owner.DeepCopy()})
	if c.Label != "" {
		obj.SetLabels(map[string]string{c.Label: c.Value})
	}
}

// adopts reports whether a record's new object becomes a child of the collection. That happens in
// two cases:
//   - The record has never been seen.
//   - The object was a child before the views were lost, and is now being rebuilt.
func (c *Collection) adopts(id *objectdb.Identity) bool {
	return c != nil && (id == nil || id.Owner == c.Owner.UID)
}

// collectionKey identifies a collection by its workspace, AtprotoRepo and record type.
type collectionKey struct{ workspace, repo, nsid string }

// mountedCollection is a collection that is active on a mount.
type mountedCollection struct {
	Collection
	// compared is true if a resync has completed since the collection was set. In that case, every
	// record within the limits has an object.
	compared bool
}

// SetCollection sets the collection for one record type (nsid) of an AtprotoRepo. The repository
// need not be mounted yet. If c is nil, the collection is removed, but its objects remain. Setting
// a different collection triggers a resync.
func (h *Hub) SetCollection(workspace, repo, nsid string, c *Collection) {
	h.collecting.Lock()
	defer h.collecting.Unlock()
	h.setCollectionLocked(collectionKey{workspace, repo, nsid}, c)
}

func (h *Hub) setCollectionLocked(at collectionKey, c *Collection) {
	h.mu.Lock()
	switch {
	case c == nil:
		delete(h.collections, at)
	case h.collections == nil:
		h.collections = map[collectionKey]Collection{at: *c}
	default:
		h.collections[at] = *c
	}
	m := h.mounts[at.workspace][at.repo]
	h.mu.Unlock()
	if m != nil {
		m.collect(at.nsid, c)
	}
}

// collectionOf returns the collection from SetCollection, or nil if there is none.
func (h *Hub) collectionOf(at collectionKey) *Collection {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if c, ok := h.collections[at]; ok {
		return &c
	}
	return nil
}

// collectedLocked returns the initial collections of a new mount.
func (h *Hub) collectedLocked(workspace, repo string) map[string]*mountedCollection {
	out := map[string]*mountedCollection{}
	for at, c := range h.collections {
		if at.workspace == workspace && at.repo == repo {
			out[at.nsid] = &mountedCollection{Collection: c}
		}
	}
	return out
}

// collect sets a collection of the mount, or removes it if c is nil. The mount may be running.
func (m *mount) collect(nsid string, c *Collection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.collected[nsid]
	switch {
	case c == nil:
		delete(m.collected, nsid)
		if old != nil && !m.Default {
			m.forgetWaitingLocked(nsid)
			delete(m.overLimit, nsid)
		}
		return
	case old == nil || old.Owner.UID != c.Owner.UID:
		m.collected[nsid] = &mountedCollection{Collection: *c}
		delete(m.overLimit, nsid)
		m.progress.RequestResync("a collection was mounted")
	case !old.same(*c):
		old.Collection = *c
		m.progress.Wake() // The limit may have been raised, or the new prefix may end a conflict.
	}
}

// forgetWaitingLocked discards the deferred records of a kind whose collection was removed.
func (m *mount) forgetWaitingLocked(nsid string) {
	for key := range m.deferred {
		if key.Collection == nsid {
			delete(m.deferred, key)
			delete(m.conflicts, objectdb.URIOf(m.Repo.DID(), key).String())
		}
	}
}

// collection returns the collection that serves the records of a kind, or nil if there is none.
func (m *mount) collection(nsid string) *Collection {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.collected[nsid]
	if c == nil || m.Closing {
		return nil
	}
	out := c.Collection
	return &out
}

// servesAll reports whether records of a kind get objects automatically.
func (m *mount) servesAll(nsid string) bool { return m.Default || m.collection(nsid) != nil }

// collects reports whether the mount has an active collection.
func (m *mount) collects() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.collected) > 0 && !m.Closing
}

// A collection that is being deleted gets no new children. The code that deletes the collection
// lists the children, and would miss any child that was created later. Such a child would reference
// an owner that no longer exists. The mechanism is the same as for an AtprotoRepo; see closing.go.

// CloseCollection stops all replicas from creating children of the collection. The caller repeats
// the call until the collection is deleted.
func (h *Hub) CloseCollection(ctx context.Context, workspace, name string, uid types.UID) error {
	return h.db.MarkClosing(ctx, workspace, name, uid)
}

// closedCollection reports whether any replica has marked the collection as closing. If so, it also
// removes the collection from this replica.
func (h *Hub) closedCollection(ctx context.Context, m *mount, nsid string, c *Collection) (bool, error) {
	closing, err := h.db.Closing(ctx, m.Workspace, c.Owner.Name, c.Owner.UID)
	if err != nil || !closing {
		return false, err
	}
	h.collecting.Lock()
	defer h.collecting.Unlock()
	at := collectionKey{m.Workspace, m.Name, nsid}
	h.mu.RLock()
	now, found := h.collections[at]
	h.mu.RUnlock()
	if found && now.Owner.UID == c.Owner.UID { // Otherwise a new collection has replaced it.
		h.setCollectionLocked(at, nil)
	}
	if now := m.collection(nsid); now != nil && now.Owner.UID == c.Owner.UID {
		m.collect(nsid, nil) // The hub has replaced m with another mount.
	}
	return true, nil
}

// child holds the inputs of the transaction that creates a collection's child.
type child struct {
	of *Collection
	in *mount
	// countedAt is the etcd revision at which a count showed that the collection was below its
	// limit. The transaction fails if another record of the same kind has received an object since
	// that revision. Zero disables this check.
	countedAt int64
}

// compares returns the conditions of the transaction that creates the child.
func (c *child) compares(s *Store) []clientv3.Cmp {
	cmps := []clientv3.Cmp{s.db.NotClosing(c.in.Workspace, c.of.Owner.Name, c.of.Owner.UID)}
	if c.countedAt != 0 {
		cmps = append(cmps, s.db.NoneSince(c.in.Workspace, c.in.Repo.DID(), c.countedAt))
	}
	return cmps
}

// errFull means that a limit does not allow another object.
var errFull = errors.New("the capacity limit is reached")
