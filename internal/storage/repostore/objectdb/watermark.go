package objectdb

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A repository's watermark is an etcd key under horizons/. It holds a rev, and that rev only
// increases. Any later change to the repository's views must be at least as new as the watermark.
//
// The watermark is raised whenever views are declared up to date without being written (invariant
// I7 in package repostore). That happens in two cases:
//   - A full resync starts. The watermark is raised to the rev at which it starts.
//   - A record was changed and then reverted, so that it matches its view again.
//
// In both cases, another replica may still be processing an event for an intermediate state of a
// record. An ingest therefore reads the watermark before it reads the record. It writes the view
// only if the watermark is unchanged. If the watermark was raised in between, the ingest discards
// the record that it read.

// RaiseWatermark sets a repository's watermark to rev, unless the watermark is already at least
// that high. When the watermark is raised, every running ingest fails its watermark check and
// starts again. That is necessary because the ingest may have read a record that is older than rev.
func (d *DB) RaiseWatermark(ctx context.Context, ws, did, rev string) error {
	key := d.Keys.Watermark(ws, did)
	put := clientv3.OpPut(key, rev)
	higher := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value(key), "<", rev)}, []clientv3.Op{put}, nil)
	if _, err := d.Etcd.Txn(ctx).If(absent(key)).Then(put).Else(higher).Commit(); err != nil {
		return fmt.Errorf("raise the watermark of %s: %w", did, err)
	}
	return nil
}

// RaiseWatermarkForView raises the watermark for a view that is already up to date. It returns ErrMoved if the view or
// the watermark has changed since sn was read.
func (t *Table) RaiseWatermarkForView(ctx context.Context, ref Ref, did string, sn Snapshot, rev string) error {
	key := t.Keys.Watermark(ref.Workspace, did)
	resp, err := t.Txn(ctx, "horizon",
		[]clientv3.Cmp{at(key, sn.WatermarkRevision), at(t.Keys.View(ref), sn.Revision)},
		[]clientv3.Op{clientv3.OpPut(key, max(sn.Watermark, rev))})
	if err == nil && !resp.Succeeded {
		err = ErrMoved
	}
	return err
}

// A repository's fence is an etcd key that holds the highest rev at which a view was deleted. The
// transaction that deletes a view also updates the fence. An ingest reads the fence before it reads
// the record, and checks the fence when it creates an object (invariant I5 in package repostore).
// Without the fence, an ingest could read a record just before the deletion, and then recreate the
// object with a new UID.
//
// A write to an existing view does not check the fence, because the view's mod revision proves that
// the view was not deleted. If such writes also checked the fence, concurrent deletions would be
// serialized. Each deletion would force all the others to call the PDS again.

// BumpFence returns the operation that updates the fence for a deletion at rev. Any running ingest
// that is about to create an object must then retry. Deletions can finish in any order, so the
// fence keeps the highest rev. The fence's mod revision increases with every deletion.
func (t *Table) BumpFence(ws, did, rev string) clientv3.Op {
	key := t.Keys.Fence(ws, did)
	put := []clientv3.Op{clientv3.OpPut(key, rev)}
	touch := []clientv3.Op{clientv3.OpPut(key, "", clientv3.WithIgnoreValue())}
	again := []clientv3.Op{clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value(key), "<", rev)}, put, touch)}
	return clientv3.OpTxn([]clientv3.Cmp{absent(key)}, put, again)
}

// LastDeletion returns the value of a repository's fence, or "" if no view was ever deleted.
func (d *DB) LastDeletion(ctx context.Context, ws, did string) (string, error) {
	resp, err := d.Etcd.Get(ctx, d.Keys.Fence(ws, did))
	if err != nil || len(resp.Kvs) == 0 {
		return "", err
	}
	return string(resp.Kvs[0].Value), nil
}

// Creation returns the transaction conditions for an ingest that creates an object. The ingest has
// read the record at the given rev. The conditions ensure that no view of the record has been
// deleted since then. A deletion at or before rev is harmless. Either it concerned another record,
// or this record was recreated afterwards.
//
// The fence's value does not cover deletions that keep the record. There are two kinds:
//   - The record is retained. It is then marked as detached, and the conditions check that marker.
//   - Only the view is removed. See deletesOnlyView in package repostore.
func (t *Table) Creation(ws string, uri URI, sn Snapshot, rev string) []clientv3.Cmp {
	key := t.Keys.Fence(ws, uri.DID)
	fence := at(key, sn.Fence)
	if sn.Deleted != "" && sn.Deleted <= rev {
		fence = clientv3.Compare(clientv3.Value(key), "<", rev+"\x00")
	}
	return []clientv3.Cmp{fence, absent(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey))}
}

// The next three functions build transaction conditions.
func absent(key string) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", 0)
}

func present(key string) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), ">", 0)
}

func at(key string, modRevision int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", modRevision)
}
