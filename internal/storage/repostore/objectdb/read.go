package objectdb

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apiserver/pkg/storage"
)

// Snapshot contains an object's view and open intent, which are read in one etcd transaction. For
// an ingest, it also contains the record's identity, and the repository's fence and watermark. A
// snapshot is always read before the record (invariants I4 and I5 in package repostore).
type Snapshot struct {
	View
	Intent   *Intent
	Identity *Identity
	Fence    int64
	Deleted  string // the fence's value: the highest rev at which a view of the repository was deleted
	// Watermark is the rev below which no record may be ingested. See watermark.go.
	Watermark         string
	WatermarkRevision int64 // the watermark's mod revision
	Head              int64 // etcd's revision at the time of the read
	// otherIntent is the mod revision of an intent for another record, whose object has this record's
	// key as its name.
	otherIntent int64
}

// Writes reports whether the object has an open intent for the record.
func (sn Snapshot) Writes(uri URI) bool { return sn.Intent != nil && sn.Intent.URI == uri.String() }

// BoundElsewhere reports whether the record belongs to an object other than ref.
func (sn Snapshot) BoundElsewhere(ref Ref) bool {
	return sn.Identity != nil && sn.Identity.Name != ref.Name
}

// Read reads the view and the intent of an object.
func (t *Table) Read(ctx context.Context, ref Ref) (Snapshot, error) {
	resp, err := t.look(ctx, []clientv3.Op{clientv3.OpGet(t.Keys.View(ref)), clientv3.OpGet(t.Keys.Intent(ref))})
	if err != nil {
		return Snapshot{}, err
	}
	return t.readSnapshot(ctx, ref, resp)
}

// ReadByRecord reads the etcd keys that are needed to ingest a record. The caller may already know
// the object, for example from an intent. If named is nil, it finds the object without a prefix.
func (t *Table) ReadByRecord(ctx context.Context, ws string, uri URI, named *Ref) (Ref, Snapshot, error) {
	if named == nil {
		return t.FindByRecord(ctx, ws, uri, "")
	}
	sn, err := t.readForIngest(ctx, *named, uri)
	return *named, sn, err
}

// FindByRecord is like ReadByRecord for a record whose object is unknown. It reads the first of
// these objects:
//   - The object that is bound to the record.
//   - The object whose open intent creates the record. Its name is the record key.
//   - The object that the record would get from a collection with the given prefix.
func (t *Table) FindByRecord(ctx context.Context, ws string, uri URI, prefix string) (Ref, Snapshot, error) {
	creator := RefOf(t.ResourcePrefix, ws, NameOf(uri.RKey))
	var otherIntent int64
	for ref := creator; ; {
		sn, err := t.readForIngest(ctx, ref, uri)
		if err != nil {
			return ref, sn, err
		}
		writing := sn.Writes(uri)
		name := PrefixedName(prefix, uri.RKey)
		switch {
		case sn.Identity != nil:
			name = sn.Identity.Name
		case writing:
			name = ref.Name
		}
		if name == ref.Name {
			sn.otherIntent = otherIntent
			return ref, sn, nil
		}
		if ref == creator && sn.Intent != nil && !writing {
			otherIntent = sn.Intent.ModRevision
		}
		ref = RefOf(t.ResourcePrefix, ws, name)
	}
}

func (t *Table) readForIngest(ctx context.Context, ref Ref, uri URI) (Snapshot, error) {
	resp, err := t.look(ctx, []clientv3.Op{
		clientv3.OpGet(t.Keys.View(ref)), clientv3.OpGet(t.Keys.Intent(ref)),
		clientv3.OpGet(t.Keys.Fence(ref.Workspace, uri.DID)),
		clientv3.OpGet(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)),
		clientv3.OpGet(t.Keys.Watermark(ref.Workspace, uri.DID)),
	})
	if err != nil {
		return Snapshot{}, err
	}
	sn, err := t.readSnapshot(ctx, ref, resp)
	if err != nil {
		return Snapshot{}, err
	}
	if kvs := found(resp, 2); len(kvs) == 1 {
		sn.Fence, sn.Deleted = kvs[0].ModRevision, string(kvs[0].Value)
	}
	if kvs := found(resp, 3); len(kvs) == 1 {
		if sn.Identity, err = DecodeIdentity(kvs[0].Value); err != nil {
			return Snapshot{}, err
		}
	}
	if kvs := found(resp, 4); len(kvs) == 1 {
		sn.WatermarkRevision, sn.Watermark = kvs[0].ModRevision, string(kvs[0].Value)
	}
	return sn, nil
}

// look reads several keys at one revision.
func (t *Table) look(ctx context.Context, reads []clientv3.Op) (resp *clientv3.TxnResponse, err error) {
	err = t.Watchdog.Read(ctx, func(ctx context.Context) (err error) {
		resp, err = t.Txn(ctx, "look", nil, reads)
		return err
	})
	return resp, err
}

func found(resp *clientv3.TxnResponse, op int) []*mvccpb.KeyValue {
	return resp.Responses[op].GetResponseRange().Kvs
}

// readSnapshot decodes the view and the intent from the first two responses of a transaction.
func (t *Table) readSnapshot(ctx context.Context, ref Ref, resp *clientv3.TxnResponse) (sn Snapshot, err error) {
	sn.Head = resp.Header.Revision
	if kvs := found(resp, 0); len(kvs) == 1 {
		if sn.View, err = t.DecodeView(ctx, ref, kvs[0].Value, kvs[0].ModRevision); err != nil {
			return Snapshot{}, err
		}
	}
	if kvs := found(resp, 1); len(kvs) == 1 {
		if sn.Intent, err = DecodeIntent(kvs[0].Value, kvs[0].ModRevision); err != nil {
			return Snapshot{}, err
		}
	}
	return sn, nil
}

// ReadCorrupt reads a view that cannot be decoded. The result named stamped is true if the view's
// stamp is still readable.
func (t *Table) ReadCorrupt(ctx context.Context, ref Ref) (out Snapshot, stamped bool, err error) {
	key := t.Keys.View(ref)
	resp, err := t.look(ctx, []clientv3.Op{clientv3.OpGet(key), clientv3.OpGet(t.Keys.Intent(ref))})
	if err != nil {
		return Snapshot{}, false, err
	}
	views, intents := found(resp, 0), found(resp, 1)
	if len(views) == 0 {
		return Snapshot{}, false, storage.NewKeyNotFoundError(key, 0)
	}
	if _, err := t.DecodeView(ctx, ref, views[0].Value, views[0].ModRevision); err == nil {
		return Snapshot{}, false, storage.NewInvalidObjError(key, "unsafe deletion is not allowed because the object is decodable from storage")
	}
	out.Head = resp.Header.Revision
	out.Revision = views[0].ModRevision
	if st, _, err := OpenStamp(views[0].Value); err == nil {
		out.Stamp, stamped = st, true
	}
	if len(intents) == 1 {
		if out.Intent, err = DecodeIntent(intents[0].Value, intents[0].ModRevision); err != nil {
			return Snapshot{}, false, fmt.Errorf("intent of %s: %w", key, err)
		}
	}
	return out, stamped, nil
}

// GuardFor returns the guard for an ingest that is based on sn (invariants I2 and I7 in package
// repostore).
func (sn Snapshot) GuardFor(uri URI) Guard {
	return Guard{DID: uri.DID, Watermark: sn.WatermarkRevision, identity: sn.Identity, otherIntent: sn.otherIntent}
}
