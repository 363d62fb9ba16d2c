package objectdb

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"
)

// ExportedView is a transaction that creates a view from a record in a repository export. An ingest
// reads the fence before it reads the record, but the caller of this transaction has not done so.
// The transaction therefore has these conditions:
//   - The object's name is unused.
//   - The export is at least as new as the watermark.
//   - No view of the repository was deleted at a rev that is newer than the export.
//
// If a condition fails, a concurrent write has intervened.
type ExportedView struct {
	// Size is the size of the stored value in bytes.
	Size int

	Cmps []clientv3.Cmp
	ops  []clientv3.Op
}

// Export describes a repository export for the conditions of an ExportedView.
type Export struct {
	// Rev is the rev of the export.
	Rev string
	// Fenced is true if the repository has a fence. See DB.Fenced.
	Fenced bool
}

// Fenced reports whether a repository has a fence key. The key exists if any view of the repository
// was ever deleted.
func (d *DB) Fenced(ctx context.Context, ws, did string) (bool, error) {
	return d.Exists(ctx, d.Keys.Fence(ws, did))
}

// ExportedView prepares the transaction that stores obj as a record's view. The optional Identity
// is the record's identity from before the views were lost. The caller can pass additional
// conditions for the transaction.
func (t *Table) ExportedView(ctx context.Context, ref Ref, uri URI, obj runtime.Object, st Stamp, was *Identity, export Export, also ...clientv3.Cmp) (*ExportedView, error) {
	data, err := t.Encode(obj)
	if err != nil {
		return nil, err
	}
	value, err := t.seal(ctx, ref, data, st)
	if err != nil {
		return nil, err
	}
	notLater := func(key string) clientv3.Cmp { return clientv3.Compare(clientv3.Value(key), "<", export.Rev+"\x00") }
	fence, identity := t.Keys.Fence(ref.Workspace, uri.DID), t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)
	out := &ExportedView{
		Size: len(value),
		Cmps: append([]clientv3.Cmp{
			absent(t.Keys.View(ref)), absent(t.Keys.Intent(ref)),
			absent(t.Keys.Detached(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)),
			notLater(t.Keys.Watermark(ref.Workspace, uri.DID)),
		}, also...),
		ops: []clientv3.Op{clientv3.OpPut(t.Keys.View(ref), value)},
	}
	if export.Fenced {
		out.Cmps = append(out.Cmps, notLater(fence))
	} else {
		out.Cmps = append(out.Cmps, absent(fence))
	}
	if was == nil {
		out.Cmps = append(out.Cmps, t.Unbound(ref.Workspace, uri, Guard{})...)
		out.ops = append(out.ops, t.identifyOp(ref, uri, obj, nil))
	} else {
		out.Cmps = append(out.Cmps, present(identity)) // A missing identity means that the object was deleted without its record.
	}
	return out, nil
}

// PutExported writes the view and returns its etcd revision. It returns ErrMoved if a concurrent
// write has intervened.
func (t *Table) PutExported(ctx context.Context, v *ExportedView) (revision int64, err error) {
	resp, err := t.Txn(ctx, "rebuild", v.Cmps, v.ops)
	if err == nil && !resp.Succeeded {
		err = ErrMoved
	}
	if err != nil {
		return 0, err
	}
	return resp.Header.Revision, nil
}

// Holds returns ErrMoved if any of the conditions is false. A caller may read some keys and then
// decide to write nothing. It calls Holds to confirm that those keys have not changed in the
// meantime.
func (t *Table) Holds(ctx context.Context, cmps []clientv3.Cmp) error {
	resp, err := t.Txn(ctx, "full", cmps, nil)
	if err == nil && !resp.Succeeded {
		err = ErrMoved
	}
	return err
}
