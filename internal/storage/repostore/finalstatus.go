package repostore

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// publishFinal writes an object's last status to a record that is about to be detached. If this
// were left to the background publisher, the write would come too late. The record would then keep
// showing a guest that has ended.
//
// If the result "changed" is true, the caller must read the object again. An error means that the
// record's status is outdated and that a retry can succeed.
func (s *Store) publishFinal(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot) (changed bool, err error) {
	obj, st := sn.Obj.DeepCopyObject(), sn.Stamp
	if c, ok := s.mapper.(mapping.Concluder); !ok || st.Held || st.Invalid != "" || !c.Conclude(obj) {
		return false, nil
	}
	ours, err := s.translate.RenderedStatus(sn.View, obj)
	if err != nil || ours == st.Status || st.Foreign != nil && ours == st.ForeignShown {
		return false, ignorePermanent(err)
	}
	m, uri, err := s.mountFor(ref.Workspace, st.URI)
	if err == nil {
		err = writable(m)
	}
	switch {
	case err != nil:
	case m.executor().Observer:
		return false, nil
	case m.tracksClaim() && m.executor().Epoch == 0:
		err = ErrBusy // The claim has not been read yet.
	default:
		w := publicWrite{op: objectdb.OpUpdate, ref: ref, mount: m, uri: uri, base: sn.View, obj: obj, direction: mapping.InSync, final: true}
		if _, err = s.try(ctx, w, s.mapper.New()); err == nil {
			return true, nil
		}
	}
	if ignorePermanent(err) == nil {
		return false, nil
	}
	return false, fmt.Errorf("publish the final status to %s (to skip this, remove spec.record): %w", st.URI, err)
}

// ignorePermanent returns nil if err means that this installation cannot write the record at all.
func ignorePermanent(err error) error {
	for _, permanent := range []error{ErrAccess, atproto.ErrInvalidRecord, atproto.ErrTooLarge, atproto.ErrRepoNotFound, atproto.ErrRepoInactive} {
		if errors.Is(err, permanent) {
			return nil
		}
	}
	return err
}
