package objectdb

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"
)

// Guard holds the conditions that a view transaction checks in addition to the view's revision.
type Guard struct {
	// Intent is the open intent that the transaction settles. Passed is an intent that the
	// transaction bypasses without settling it. If both fields are nil, the transaction requires
	// that no intent exists (invariant I2 in package repostore).
	Intent, Passed *Intent
	// If DID is set, the watermark of that account's repository must be unchanged. The caller reads
	// the watermark's mod revision before it reads the record, and that mod revision must still be
	// current (invariant I7 in package repostore).
	DID       string
	Watermark int64
	// Also lists additional conditions for creating an object (invariant I5 in package repostore)
	// or for binding one.
	Also []clientv3.Cmp
	// If Made is not nil, the etcd revision of the written view is stored in it.
	Made *int64
	// identity is the record's existing identity.
	identity *Identity
	// otherIntent is the same as in Snapshot.
	otherIntent int64
}

func (t *Table) compares(ref Ref, viewRevision int64, g Guard) (cmps []clientv3.Cmp, ops []clientv3.Op) {
	cmps = append(cmps, at(t.Keys.View(ref), viewRevision))
	key := t.Keys.Intent(ref)
	switch {
	case g.Intent != nil:
		cmps, ops = append(cmps, at(key, g.Intent.ModRevision)), append(ops, clientv3.OpDelete(key))
	case g.Passed != nil:
		cmps = append(cmps, at(key, g.Passed.ModRevision))
	default:
		cmps = append(cmps, absent(key))
	}
	cmps = append(cmps, g.Also...)
	if g.DID != "" {
		cmps = append(cmps, at(t.Keys.Watermark(ref.Workspace, g.DID), g.Watermark))
	}
	return cmps, ops
}

// Unbound returns transaction conditions that fail if another object is bound to the record. They
// also fail if another object is about to be bound. That is the case when a concurrent create
// request has written the record but not yet the view. An intent that g knows to be for another
// record is no obstacle.
func (t *Table) Unbound(ws string, uri URI, g Guard) []clientv3.Cmp {
	creator := RefOf(t.ResourcePrefix, ws, NameOf(uri.RKey))
	return []clientv3.Cmp{t.Unidentified(ws, uri), at(t.Keys.Intent(creator), g.otherIntent)}
}

// PutView stores obj and its stamp in place of the view v, provided that v is unchanged. If
// v.Revision is 0, PutView creates the view. It decodes the stored object into the argument out,
// which may be nil.
func (t *Table) PutView(ctx context.Context, ref Ref, v View, obj runtime.Object, st Stamp, g Guard, out runtime.Object, extra ...clientv3.Op) error {
	data, err := t.Encode(obj)
	if err != nil {
		return err
	}
	value, err := t.seal(ctx, ref, data, st)
	if err != nil {
		return err
	}
	cmps, ops := t.compares(ref, v.Revision, g)
	ops = append(ops, clientv3.OpPut(t.Keys.View(ref), value))
	ops = append(ops, t.identityOps(ref, v.Stamp, st, obj, g.identity)...)
	resp, err := t.Txn(ctx, "putView", cmps, append(ops, extra...))
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return ErrMoved
	}
	if g.Made != nil {
		*g.Made = resp.Header.Revision
	}
	if out == nil {
		return nil
	}
	return t.DecodeInto(data, resp.Header.Revision, out)
}

// DeleteView deletes v if v is unchanged, and updates the repository's fence (invariant I5 in
// package repostore). The out argument receives the object's last state, with the revision of the
// deletion.
func (t *Table) DeleteView(ctx context.Context, ref Ref, v View, rev string, g Guard, out runtime.Object, extra ...clientv3.Op) error {
	cmps, ops := t.compares(ref, v.Revision, g)
	ops = append(ops, clientv3.OpDelete(t.Keys.View(ref)))
	if uri, ok := ParseURI(v.Stamp.URI); ok {
		ops = append(ops, t.BumpFence(ref.Workspace, uri.DID, rev),
			clientv3.OpDelete(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)))
	}
	resp, err := t.Txn(ctx, "deleteView", cmps, append(ops, extra...))
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return ErrMoved
	}
	if out == nil {
		return nil
	}
	return t.DecodeInto(v.Data, resp.Header.Revision, out)
}
