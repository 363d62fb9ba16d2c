package objectdb

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
)

// Identity maps a record to its object. It is stored separately from the views, so rebuilt views
// get their old names and UIDs.
type Identity struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
	// Owner is the UID in the object's controller reference. After the views are lost, a collection
	// uses this field to recognize its former children.
	Owner types.UID `json:"owner,omitempty"`
	// Seen is the time at which the record was first served. Some timestamps of the object are
	// derived from this time. The identity stores the time so that those timestamps stay the same
	// when the view is rebuilt.
	Seen time.Time `json:"seen,omitzero"`
}

// FirstSeen returns the time at which the record was first seen. If id is nil, it returns the given
// current time. If the identity was stored by a version without the Seen field, the result is the
// zero time.
func (id *Identity) FirstSeen(now time.Time) time.Time {
	if id == nil {
		return now
	}
	return id.Seen
}

// DecodeIdentity decodes an identity from its etcd value.
func DecodeIdentity(value []byte) (*Identity, error) {
	id := &Identity{}
	if err := json.Unmarshal(value, id); err != nil {
		return nil, fmt.Errorf("decode identity: %w", err)
	}
	return id, nil
}

// identityOps returns the operations that update a record's identity. They must run in the
// transaction that writes the view's stamp. The last argument may be nil. Otherwise it is the
// record's existing identity, which has survived a loss of the views.
func (t *Table) identityOps(ref Ref, before, after Stamp, obj runtime.Object, was *Identity) []clientv3.Op {
	if before.URI == after.URI {
		return nil
	}
	var ops []clientv3.Op
	if uri, ok := ParseURI(before.URI); ok {
		ops = append(ops, clientv3.OpDelete(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)))
	}
	if uri, ok := ParseURI(after.URI); ok {
		ops = append(ops, t.identifyOp(ref, uri, obj, was),
			t.attachOp(ref.Workspace, uri)) // Binding a record removes its detached marker, whichever replica finishes the write.
	}
	return ops
}

// identifyOp returns the operation that writes a record's identity.
func (t *Table) identifyOp(ref Ref, uri URI, obj runtime.Object, was *Identity) clientv3.Op {
	id := Identity{Name: ref.Name, Owner: controllerUID(obj), Seen: t.clock.Now().UTC().Truncate(time.Second)}
	if was != nil {
		id.Seen = was.Seen
		if id.Owner == "" {
			id.Owner = was.Owner
		}
	}
	if m, err := meta.Accessor(obj); err == nil {
		id.UID = m.GetUID()
	}
	value, err := json.Marshal(id)
	if err != nil {
		panic(err) // An Identity can always be encoded.
	}
	return clientv3.OpPut(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey), string(value))
}

// IsDetached reports whether the record was unbound from its object, or was retained when its
// object was deleted. Such a record gets no object, and therefore no guests, until it is deleted or
// bound again.
func (t *Table) IsDetached(ctx context.Context, ws string, uri URI) (bool, error) {
	resp, err := t.Etcd.Get(ctx, t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey), clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("read detached list: %w", err)
	}
	return resp.Count > 0, nil
}

// DetachOp returns the operation that marks a record as detached.
func (t *Table) DetachOp(ws string, uri URI) clientv3.Op {
	return clientv3.OpPut(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey), t.clock.Now().UTC().Format("2006-01-02T15:04:05Z"))
}

// attachOp returns the operation that removes a record's detached marker.
func (t *Table) attachOp(ws string, uri URI) clientv3.Op {
	return clientv3.OpDelete(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey))
}

// Attach removes a record's detached marker.
func (t *Table) Attach(ctx context.Context, ws string, uri URI) error {
	_, err := t.Txn(ctx, "attach", nil, []clientv3.Op{t.attachOp(ws, uri)})
	return err
}

// Identified returns the condition that the record still has an identity.
func (t *Table) Identified(ws string, uri URI) clientv3.Cmp {
	return present(t.Keys.UID(t.Resource.Resource, ws, uri.DID, uri.RKey))
}

// Unidentified returns the condition that the record has no identity.
func (t *Table) Unidentified(ws string, uri URI) clientv3.Cmp {
	return absent(t.Keys.UID(t.Resource.Resource, ws, uri.DID, uri.RKey))
}

// controllerUID returns the UID of obj's controller, or "" if it has none.
func controllerUID(obj runtime.Object) types.UID {
	m, err := meta.Accessor(obj)
	if err != nil {
		return ""
	}
	if ref := metav1.GetControllerOfNoCopy(m); ref != nil {
		return ref.UID
	}
	return ""
}
