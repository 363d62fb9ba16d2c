package objectdb

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The horizon of a repository is one etcd key beside its fence. Its value is a
// rev, and it only rises: whatever the views of the repository are changed to from
// now on is at least as new as that. Two things establish it and leave no trace in
// a view: a comparison that begins at this rev and will find that most views show
// their records, and a record that changed and changed back to what its view
// shows. Both call the views up to date (I7), here; on another replica an event
// from between may still be on its way.
//
// An ingest reads the horizon before it reads the record, and its write compares
// it: what was read before the horizon rose is not written.

// RaiseHorizon makes every ingest under way whose record may be older than rev
// start again.
func (d *DB) RaiseHorizon(ctx context.Context, ws, did, rev string) error {
	key := d.Keys.Horizon(ws, did)
	put := clientv3.OpPut(key, rev)
	higher := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value(key), "<", rev)}, []clientv3.Op{put}, nil)
	if _, err := d.Etcd.Txn(ctx).If(absent(key)).Then(put).Else(higher).Commit(); err != nil {
		return fmt.Errorf("raise the horizon of %s: %w", did, err)
	}
	return nil
}

// RaiseOver raises the horizon over a view that is up to date as it is. It answers
// ErrMoved where the view, or the horizon, is not what sn has seen.
func (t *Table) RaiseOver(ctx context.Context, ref Ref, did string, sn Snapshot, rev string) error {
	key := t.Keys.Horizon(ref.Workspace, did)
	resp, err := t.Txn(ctx, "horizon",
		[]clientv3.Cmp{at(key, sn.HorizonRevision), at(t.Keys.View(ref), sn.Revision)},
		[]clientv3.Op{clientv3.OpPut(key, max(sn.Horizon, rev))})
	if err == nil && !resp.Succeeded {
		err = ErrMoved
	}
	return err
}

// The fence of a repository is one etcd key. An ingest reads it before it reads
// the record, and where it makes an object, its write compares it (I5). The deletion
// of a view bumps it in its own transaction: an ingest that read the record before
// would create it again, with a new uid. Its value is the highest rev of a deletion.
//
// Where the view is there, its own revision tells that it was not deleted. To compare
// the fence, too, would let many deletions in one only one at a time: each makes all
// others ask the PDS again.

// BumpFence is the operation that makes every creation by an ingest under way start
// again. Deletions end in any order: the value never goes back, the mod revision
// rises each time.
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

// Creation is what an ingest compares that makes an object of a record, which it has
// read at rev: that no view of it was deleted since. A deletion whose value is rev or
// less was of another record, or before the record was created again. Only a deletion
// that leaves the record says nothing by its value: one that retains it detaches it, and
// for one of the view alone see viewAlone in package repostore.
func (t *Table) Creation(ws string, uri URI, sn Snapshot, rev string) []clientv3.Cmp {
	key := t.Keys.Fence(ws, uri.DID)
	fence := at(key, sn.Fence)
	if sn.Deleted != "" && sn.Deleted <= rev {
		fence = clientv3.Compare(clientv3.Value(key), "<", rev+"\x00")
	}
	return []clientv3.Cmp{fence, absent(t.Keys.Detached(t.Resource.Resource, ws, uri.DID, uri.RKey))}
}

// absent, present and at are the compares of our transactions.
func absent(key string) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", 0)
}

func present(key string) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), ">", 0)
}

func at(key string, modRevision int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", modRevision)
}
