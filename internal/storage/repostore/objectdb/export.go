package objectdb

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"
)

// ExportedView is the view of a record that an export of its repository holds, and that nobody
// has looked for. The fence was not read before the export, so its transaction demands
// instead that nothing of this name exists, that the export reaches the horizon, and that
// no record of the repository was deleted since. Where that fails somebody is at work.
type ExportedView struct {
	// Size is how many bytes it takes.
	Size int

	Cmps []clientv3.Cmp
	ops  []clientv3.Op
}

// Export is what a repository's exports are compared with.
type Export struct {
	// Rev of the export.
	Rev string
	// Fenced tells that a record of the repository was deleted some time: see DB.Fenced.
	Fenced bool
}

// Fenced tells whether a record of a repository was deleted some time.
func (d *DB) Fenced(ctx context.Context, ws, did string) (bool, error) {
	return d.Exists(ctx, d.Keys.Fence(ws, did))
}

// ExportedView makes obj the view of a record. was, where not nil, is what the record is
// already: its views were lost. also are further compares.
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
		out.Cmps = append(out.Cmps, absent(identity))
		out.ops = append(out.ops, t.identifyOp(ref, uri, obj, nil))
	} else {
		out.Cmps = append(out.Cmps, present(identity)) // else its view was deleted, alone
	}
	return out, nil
}

// PutExported writes the view, and returns etcd's revision of it. It fails with ErrMoved
// where somebody is at work.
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

// Holds fails with ErrMoved where compares, on which something was decided that writes
// nothing, don't hold.
func (t *Table) Holds(ctx context.Context, cmps []clientv3.Cmp) error {
	resp, err := t.Txn(ctx, "full", cmps, nil)
	if err == nil && !resp.Succeeded {
		err = ErrMoved
	}
	return err
}
