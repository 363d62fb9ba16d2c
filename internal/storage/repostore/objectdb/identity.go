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

// Identity says which object a record is. It lies beside the views and outlives
// their loss: rebuilt views get their old names and uids from here.
type Identity struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
	// Owner is the uid of the object's controller: a collection's child is its child
	// again after a loss of the views.
	Owner types.UID `json:"owner,omitempty"`
	// Seen is when the record was first served: what follows from that time once does
	// not follow anew from the time of a rebuild.
	Seen time.Time `json:"seen,omitzero"`
}

// FirstSeen is when a record was first seen that is seen now. Zero: it was before
// identities told.
func (id *Identity) FirstSeen(now time.Time) time.Time {
	if id == nil {
		return now
	}
	return id.Seen
}

// DecodeIdentity reads one as etcd has it.
func DecodeIdentity(value []byte) (*Identity, error) {
	id := &Identity{}
	if err := json.Unmarshal(value, id); err != nil {
		return nil, fmt.Errorf("decode identity: %w", err)
	}
	return id, nil
}

// identityOps keeps the identity in step with the view's stamp, in the very
// transaction that writes the view.
// was, where not nil, is what it is already: the views were lost.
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
			t.attachOp(ref.Workspace, uri)) // a record that is bound is not detached, whoever finishes the binding
	}
	return ops
}

// identifyOp writes which object a record is.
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
		panic(err) // two strings always encode
	}
	return clientv3.OpPut(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey), string(value))
}

// IsDetached tells whether the record was unbound or retained: it neither
// reappears nor runs until it is deleted or bound again.
func (t *Table) IsDetached(ctx context.Context, ws string, uri URI) (bool, error) {
	resp, err := t.Etcd.Get(ctx, t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey), clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("read detached list: %w", err)
	}
	return resp.Count > 0, nil
}

// DetachOp is the operation that remembers a record as detached.
func (t *Table) DetachOp(ws string, uri URI) clientv3.Op {
	return clientv3.OpPut(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey), t.clock.Now().UTC().Format("2006-01-02T15:04:05Z"))
}

// attachOp ends that.
func (t *Table) attachOp(ws string, uri URI) clientv3.Op {
	return clientv3.OpDelete(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey))
}

// Attach ends the memory of a detached record.
func (t *Table) Attach(ctx context.Context, ws string, uri URI) error {
	_, err := t.Txn(ctx, "attach", nil, []clientv3.Op{t.attachOp(ws, uri)})
	return err
}

// Identified is the compare that the record has an identity still.
func (t *Table) Identified(ws string, uri URI) clientv3.Cmp {
	return present(t.Keys.UID(t.Resource.Resource, ws, uri.DID, uri.RKey))
}

// controllerUID is the uid of obj's controller.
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
