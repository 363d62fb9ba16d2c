package objectdb

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A repository's watermark is an etcd key under horizons/ that holds a rev and only increases.
// Every later change to the repository's views is at least as new as that rev. It is raised
// whenever views are declared up to date without being written (invariant I7 in package repostore).
// That happens in two cases:
//   - A full resync starts at that rev.
//   - A record was changed and then reverted, so that it matches its view again.
//
// In both cases another replica may still be processing an event for an intermediate state. An
// ingest therefore reads the watermark before the record, and compares the watermark when it
// writes. Data that was read before the watermark was raised is never written.

// RaiseWatermark sets a repository's watermark to rev, unless the watermark is already at least
// that high. After a raise, every running ingest fails its check of the watermark and starts again,
// because the record that it read may be older than rev.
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

// A repository's fence is an etcd key that holds the highest rev at which a view was deleted. An
// ingest reads the fence before the record, and compares the fence when it creates an object
// (invariant I5 in package repostore). Deleting a view updates the fence in the same transaction.
// Otherwise an ingest that read the record earlier would recreate the object with a new UID.
//
// A write to an existing view does not compare the fence, because the view's mod revision proves
// that the view was not deleted. Comparing the fence as well would serialize concurrent deletions,
// because each deletion would force all others to call the PDS again.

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

// Creation returns the conditions under which an ingest may create an object from a record that it
// read at rev. The conditions ensure that no view of the record was deleted since that read. A
// deletion at or before rev is harmless: either another record was deleted, or this record was
// deleted and then recreated.
//
// The fence's value does not cover two kinds of deletion in which the record is kept. If the record
// is retained, it is marked as detached, and the conditions check that marker. For deletions that
// remove only the view, see deletesOnlyView in package repostore.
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
