package repostore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A resync compares two inventories. Neither contains a decoded record or object.
type (
	// shownViews summarizes the views of a repository's records.
	shownViews = map[atproto.Key]objectdb.Shown
	// heldRecords contains a repository's records. Unless they come from an export, only those that
	// reclassify may decode have their data.
	heldRecords = map[atproto.Key]atproto.EncodedRecord
)

func (m *mount) shown(ctx context.Context, stores []*Store) (shownViews, error) {
	shown := shownViews{}
	for _, s := range stores {
		if err := s.db.ShownViews(ctx, m.Workspace, m.Repo.DID(), shown); err != nil {
			return nil, err
		}
	}
	return shown, nil
}

// smallRepo is the size up to which a repository counts as small, measured in views. For a small
// repository, listing the records is cheaper than an export.
const smallRepo = 300

// errMany stops the listing of records when there are many more records than views. In that case an
// export is cheaper, because views can be built from the export without a request for each record.
var errMany = errors.New("many records have no view")

// The "records" method reads the repository's records. It reads only the kinds that this server
// stores, and ignores other data such as the account's posts. It normally uses a verified export,
// and also returns the export's commit. It lists the records instead if there are few of them, or
// if the export fails with ErrIncomplete.
func (m *mount) records(ctx context.Context, stores []*Store, shown shownViews) (heldRecords, atproto.Commit, error) {
	if expected := len(shown); expected <= smallRepo {
		limit := math.MaxInt // Only few records of a non-default repository get a view.
		switch {
		case m.progress.KnownRev() == "":
			limit = expected + rebuildMin - 1
		case m.Default:
			limit = expected + smallRepo
		}
		held, err := m.listed(ctx, stores, shown, limit)
		if !errors.Is(err, errMany) {
			return held, atproto.Commit{}, err
		}
	}
	collections := make([]string, 0, len(stores))
	for _, s := range stores {
		collections = append(collections, s.mapper.Collection())
	}
	held, commit, err := m.Repo.Export(ctx, collections)
	switch {
	case err == nil:
		return held, commit, nil
	case errors.Is(err, atproto.ErrIncomplete):
		held, err = m.listed(ctx, stores, shown, math.MaxInt)
		return held, atproto.Commit{}, err
	default:
		m.noteResponse("", err)
		return nil, atproto.Commit{}, err
	}
}

// These limits apply to one listing, because a PDS can return pages forever. The second one limits
// the data of invalid records.
const maxListed, maxListedData = 500_000, 8 << 20

// The "listed" method lists records at the PDS and returns them. It lists only the kinds of the
// given stores. It returns errMany if the number of records exceeds the limit.
func (m *mount) listed(ctx context.Context, stores []*Store, shown shownViews, limit int) (heldRecords, error) {
	held, size := heldRecords{}, 0
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range stores {
		g.Go(func() error {
			return m.listing(ctx, s.mapper.Collection(), func(key atproto.Key, rec atproto.Record) (err error) {
				mu.Lock()
				defer mu.Unlock()
				encoded := atproto.EncodedRecord{CID: rec.CID}
				if rec.Value != nil && (s.translate.IsIndexKey(key.RKey) || shown[key].Invalid && size < maxListedData) {
					encoded.Data, err = recordcid.Encode(rec.Value)
				}
				switch held[key], size = encoded, size+len(encoded.Data); {
				case len(held) > limit:
					return errMany
				case len(held) > maxListed:
					return fmt.Errorf("%w: it lists more than %d records", atproto.ErrBadData, maxListed)
				}
				return err
			})
		})
	}
	err := g.Wait()
	if err != nil && !errors.Is(err, errMany) {
		m.noteResponse("", err)
	}
	return held, err
}

// The "listing" method calls the given function for each record of an atproto collection, and stops
// at the first error. A PDS may return a cursor even with the last page. The list therefore ends at
// a page that is empty or has no cursor.
func (m *mount) listing(ctx context.Context, collection string, add func(atproto.Key, atproto.Record) error) error {
	const limit = 100
	for cursor := ""; ; {
		page, next, err := m.Repo.ListRecords(ctx, collection, cursor, limit)
		if err != nil {
			return err
		}
		for _, r := range page {
			if err := add(atproto.Key{Collection: collection, RKey: r.RKey}, r.Record); err != nil {
				return err
			}
		}
		if next == "" || len(page) == 0 {
			return nil
		}
		cursor = next
	}
}
