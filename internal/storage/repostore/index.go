package repostore

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// An index record (see mapping.Indexed) normally has no object. However, an index can overwrite a
// record that already has an object. If that object has finalizers, it may have guests. The object
// is then kept, in the same way as when its record becomes invalid. Deleting the object does not
// delete the index.

// holdsIndex reports whether the record at uri is an index. It calls the PDS only if the record key
// in uri is the key of an index.
func (s *Store) holdsIndex(ctx context.Context, m *mount, uri objectdb.URI) (bool, error) {
	if !s.translate.IsIndexKey(uri.RKey) {
		return false, nil
	}
	rec, err := m.Repo.GetRecord(ctx, uri.Key)
	if errors.Is(err, atproto.ErrRecordNotFound) {
		return false, nil
	}
	return s.translate.IsIndex(uri.RKey, rec), err
}

// refuseIndex fails if a write to uri would replace an index. If an index is created after this
// check, the write's compare-and-swap protects that index.
func (s *Store) refuseIndex(ctx context.Context, m *mount, uri objectdb.URI) error {
	index, err := s.holdsIndex(ctx, m, uri)
	if index {
		return indexError(uri)
	}
	return err
}

func indexError(uri objectdb.URI) error {
	return fmt.Errorf("%w: %s is the account's index of deployments, which other software maintains; use another name", ErrBinding, uri)
}

// hideIndex deletes the view of an index, if there is one.
func (s *Store) hideIndex(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rev string) error {
	m.undefer(uri.Key, uri.String())
	if !sn.Exists() {
		return s.db.RaiseWatermarkForView(ctx, ref, uri.DID, sn, rev) // stops an ingest that read an earlier record
	}
	m.allowance.release(uri.Key)
	return s.db.DeleteView(ctx, ref, sn.View, rev, sn.GuardFor(uri), nil)
}

func hasFinalizers(sn objectdb.Snapshot) bool {
	accessor, err := meta.Accessor(sn.Obj)
	return sn.Exists() && err == nil && len(accessor.GetFinalizers()) > 0
}
