package repostore

import (
	"context"
	"errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// reclassify handles two cases that a comparison of CIDs cannot detect:
//   - An index record must not get an object, so reclassify removes it from the "held" map.
//   - An earlier version of this program may have considered a valid record invalid. The record's
//     view is then updated, even though the record has not changed.
func (m *mount) reclassify(ctx context.Context, shown shownViews, held heldRecords) error {
	for key, encoded := range held {
		s := m.hub.storeFor(key.Collection)
		view, hasView := shown[key]
		if !view.Invalid && !s.translate.IsIndexKey(key.RKey) {
			continue
		}
		switch rec := encoded.Decode(); {
		case s.translate.IsIndex(key.RKey, rec) && !hasView:
			delete(held, key)
		case view.CID == rec.CID && (s.translate.IsIndex(key.RKey, rec) || view.Invalid && s.translate.Valid(key.RKey, rec)):
			// If a concurrent write intervened, the next resync tries again.
			if err := s.decodeAgain(ctx, m, key, rec); err != nil && !errors.Is(err, objectdb.ErrMoved) {
				return err
			}
		}
	}
	return nil
}

// decodeAgain decodes an unchanged record again and updates its view. It skips an object with
// finalizers, which may have guests. A newer version of this program may decode the record
// differently, and an upgrade alone must not release those guests. Such an object is updated when
// its record is next edited.
func (s *Store) decodeAgain(ctx context.Context, m *mount, key atproto.Key, rec *atproto.Record) error {
	uri := objectdb.URIOf(m.Repo.DID(), key)
	ref, sn, err := s.db.ReadByRecord(ctx, m.Workspace, uri, nil)
	if err != nil || sn.Intent != nil || sn.Stamp.URI != uri.String() || sn.Stamp.CID != rec.CID || hasFinalizers(sn) {
		return err
	}
	if s.translate.IsIndex(key.RKey, rec) {
		return s.hideIndex(ctx, m, ref, uri, sn, sn.Stamp.Rev)
	}
	return s.editedElsewhere(ctx, ref, sn, rec, sn.Stamp.Rev, sn.GuardFor(uri), ingestOptions{})
}
