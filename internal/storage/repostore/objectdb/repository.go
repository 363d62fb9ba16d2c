package objectdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// This file contains queries about a whole repository. In each query, ws is the workspace and the
// parameter "did" is the DID of the repository's account.

// Identities returns the identities of a repository's records, by record key.
func (t *Table) Identities(ctx context.Context, ws, did string) (map[string]*Identity, error) {
	ids := map[string]*Identity{}
	prefix := t.Keys.UIDs(t.Resource.Resource, ws, did)
	err := t.Each(ctx, prefix, func(key string, value []byte, _ int64) (err error) {
		ids[key[len(prefix):]], err = DecodeIdentity(value)
		return err
	})
	return ids, err
}

// LostView returns the name of an object that has the identity of one of a repository's records but
// no view, or "" if there is none. If only is not empty, it considers just that name.
func (t *Table) LostView(ctx context.Context, ws, did, only string) (string, error) {
	ids, err := t.Identities(ctx, ws, did)
	if err != nil {
		return "", err
	}
	maps.DeleteFunc(ids, func(_ string, id *Identity) bool { return only != "" && id.Name != only })
	view := func(rkey string) string { return t.Keys.View(RefOf(t.ResourcePrefix, ws, ids[rkey].Name)) }
	for rkeys := range slices.Chunk(slices.Sorted(maps.Keys(ids)), ViewsPerTxn) {
		var complete []clientv3.Cmp
		for _, rkey := range rkeys {
			complete = append(complete, present(view(rkey)))
		}
		if t.Holds(ctx, complete) == nil {
			continue
		}
		for _, rkey := range rkeys { // An object may also have been deleted together with its identity.
			err := t.Holds(ctx, []clientv3.Cmp{present(t.Keys.UID(t.Resource.Resource, ws, did, rkey)), absent(view(rkey))})
			if err == nil {
				return ids[rkey].Name, nil
			}
			if !errors.Is(err, ErrMoved) {
				return "", err
			}
		}
	}
	return "", nil
}

// CountObjects returns the number of a repository's records that have an object, and the etcd
// revision of the count.
func (t *Table) CountObjects(ctx context.Context, ws, did string) (n int, at int64, err error) {
	resp, err := t.Etcd.Get(ctx, t.Keys.UIDs(t.Resource.Resource, ws, did), clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, 0, fmt.Errorf("count the objects of %s: %w", did, err)
	}
	return int(resp.Count), resp.Header.Revision, nil
}

// NoneSince returns the condition that no object was created for any of a repository's records
// after the given etcd revision.
func (t *Table) NoneSince(ws, did string, revision int64) clientv3.Cmp {
	ids := t.Keys.UIDs(t.Resource.Resource, ws, did)
	return clientv3.Compare(clientv3.CreateRevision(ids), "<", revision+1).WithRange(clientv3.GetPrefixRangeEnd(ids))
}

// DetachedOf adds a repository's detached records to the given set.
func (t *Table) DetachedOf(ctx context.Context, ws, did string, into map[atproto.Key]bool) error {
	prefix := t.Keys.Detached(t.Resource.Resource, ws, did, "")
	return t.Each(ctx, prefix, func(key string, _ []byte, _ int64) error {
		into[atproto.Key{Collection: t.collection, RKey: strings.TrimPrefix(key, prefix)}] = true
		return nil
	})
}

// ForgetIdentities deletes the identities of records that no longer exist. It deletes an identity
// if the record has no view and is missing from the given map. The first resync calls
// ForgetIdentities, because records may have been deleted while the views were lost. If such a
// record is recreated, it gets a new object.
//
// The caller must read etcd's revision before it reads the records, and pass that revision as the
// last argument. Newer identities are kept, because their records may have been created after the
// map was built.
func (t *Table) ForgetIdentities(ctx context.Context, ws, did string, held map[atproto.Key]atproto.EncodedRecord, before int64) error {
	prefix := t.Keys.UIDs(t.Resource.Resource, ws, did)
	return t.Each(ctx, prefix, func(key string, value []byte, modRevision int64) error {
		if _, ok := held[atproto.Key{Collection: t.collection, RKey: strings.TrimPrefix(key, prefix)}]; ok || modRevision > before {
			return nil
		}
		id, err := DecodeIdentity(value)
		if err != nil {
			return err
		}
		ref := RefOf(t.ResourcePrefix, ws, id.Name)
		_, err = t.Txn(ctx, "forget",
			[]clientv3.Cmp{at(key, modRevision), absent(t.Keys.View(ref)), absent(t.Keys.Intent(ref))},
			[]clientv3.Op{clientv3.OpDelete(key)})
		return err
	})
}

// Shown summarizes the view of a record.
type Shown struct {
	// CID is empty if the record was deleted.
	CID string
	// Invalid is true if the record could not be decoded.
	Invalid bool
	// Size is the result of SizeOf, and Unfit is that of the stamp.
	Size, Unfit int
}

// SizeOf returns the bytes that an object and the parts of its record take in a view.
func (t *Table) SizeOf(obj runtime.Object, st Stamp) (int, error) {
	data, err := t.Encode(obj)
	return st.sizeWith(data), err
}

func (s Stamp) sizeWith(object []byte) int { return len(object) + len(s.Remainder) + len(s.Foreign) }

// ShownViews adds the views of a repository's records to a map.
func (t *Table) ShownViews(ctx context.Context, ws, did string, into map[atproto.Key]Shown) error {
	prefix := t.Keys.Views() + RefOf(t.ResourcePrefix, ws, "").Key
	return t.Each(ctx, prefix, func(_ string, value []byte, _ int64) error {
		st, object, err := OpenStamp(value)
		if err != nil {
			return nil //nolint:nilerr // skip a corrupt view; a read of that object reports the error
		}
		if uri, ok := ParseURI(st.URI); ok && uri.DID == did {
			into[uri.Key] = Shown{CID: st.CID, Invalid: st.Invalid != "" && st.Unfit == 0, Size: st.sizeWith(object), Unfit: st.Unfit}
		}
		return nil
	})
}

// ViewsPerTxn limits the views that one transaction reads or compares. etcd allows 128 operations per
// transaction.
const ViewsPerTxn = 100

// Stamps returns the stamps of the named objects, in the same order, with only their URI and CID. The stamp
// of a missing or corrupt view is the zero value. It reads whole views, of which it holds atOnce in memory.
func (t *Table) Stamps(ctx context.Context, ws string, names []string, atOnce int) ([]Stamp, error) {
	out := make([]Stamp, 0, len(names))
	for some := range slices.Chunk(names, atOnce) {
		ops := make([]clientv3.Op, 0, len(some))
		for _, name := range some {
			ops = append(ops, clientv3.OpGet(t.Keys.View(RefOf(t.ResourcePrefix, ws, name))))
		}
		resp, err := t.Txn(ctx, "members", nil, ops)
		if err != nil {
			return nil, err
		}
		for n := range some {
			var st Stamp
			if kvs := found(resp, n); len(kvs) == 1 {
				st, _, _ = OpenStamp(kvs[0].Value)
			}
			out = append(out, Stamp{URI: st.URI, CID: st.CID})
		}
	}
	return out, nil
}
