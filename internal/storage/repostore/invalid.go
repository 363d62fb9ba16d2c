package repostore

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// This file handles writes to an object whose record is invalid.

type applyKey struct{}

// WithApplyIf marks a request as an apply of the declaration if applies returns true. The success of an apply tells the
// client that the record has this declaration, so it fails while the record is invalid, even if it changes nothing.
// The function is called only for an invalid record.
func WithApplyIf(ctx context.Context, applies func() bool) context.Context {
	return context.WithValue(ctx, applyKey{}, applies)
}

// refuseApply returns an error if the request applies a declaration that an invalid record contradicts.
func (s *Store) refuseApply(ctx context.Context, ref objectdb.Ref, st objectdb.Stamp, obj runtime.Object) error {
	applies, marked := ctx.Value(applyKey{}).(func() bool)
	if !marked || st.Invalid == "" || st.Orphaned() || s.mapper.Binding(obj).RepoName == "" || !applies() {
		return nil
	}
	return s.invalidRecord(ref, st)
}

func (s *Store) invalidRecord(ref objectdb.Ref, st objectdb.Stamp) error {
	return fmt.Errorf("%w (%s); correct the record %s in its repository, or replace it with the last valid declaration: kubectl infra resume %s/%s --republish",
		ErrRecordInvalid, st.Invalid, st.URI, s.db.Resource.Resource, ref.Name)
}

// republishInvalid replaces an invalid record with the declaration of obj, and keeps the record's unknown fields.
func (u *update) republishInvalid(ctx context.Context, sn objectdb.Snapshot, obj runtime.Object, choice string) (outcome, error) {
	if choice != resumeRepublish {
		return finished, apierrors.NewBadRequest("an invalid record cannot be accepted: " + u.invalidRecord(u.ref, sn.Stamp).Error())
	}
	if sn.Intent != nil {
		return again, u.awaitIntent(ctx, u.ref, sn.Intent, nil)
	}
	m, uri, err := u.mountFor(u.ref.Workspace, sn.Stamp.URI)
	if err == nil {
		err = writable(m)
	}
	if err != nil {
		return finished, err
	}
	rec, _, err := m.Repo.ProveRecord(ctx, uri.Key)
	if err != nil {
		return finished, err
	}
	if cidIn(rec) != sn.Stamp.CID {
		return retryOr(u.ingest(ctx, m, uri.Key, ingestOptions{wait: true}))
	}
	base := sn.View
	if base.Stamp.Remainder, err = u.translate.Salvage(sn.View, obj, rec); err != nil {
		return finished, fmt.Errorf("%w (%s), and %w; correct the record %s in its repository", ErrRecordInvalid, sn.Stamp.Invalid, err, uri)
	}
	return u.try(ctx, publicWrite{op: objectdb.OpUpdate, ref: u.ref, mount: m, uri: uri, base: base, obj: obj, direction: mapping.Pushed}, u.out)
}
