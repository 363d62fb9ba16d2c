package recovery

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// maxPages and maxListBytes limit how much is read when a collection is listed. The PDS is
// untrusted, because a user chooses it, and it could return pages forever. An ordinary account
// cannot reach these limits: awards are kept for only 30 days, and the reference PDS limits the
// number of writes per day.
const maxPages, maxListBytes = 2000, 256 << 20

// AccountOf returns an Account that calls the PDS directly. Only the API server can do that.
func AccountOf(repo atproto.Repo, holder string) Account {
	return Account{Records: direct{repo}, DID: repo.DID(), Holder: holder}
}

// direct implements market.Own with a PDS client.
type direct struct{ repo atproto.Repo }

func (d direct) Get(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
	record, err := d.repo.GetRecord(atproto.MayBeAbsent(ctx), key)
	if errors.Is(err, atproto.ErrRecordNotFound) {
		return nil, nil
	}
	return record, err
}

func (d direct) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	_, err := d.repo.PutRecord(ctx, key, value, atproto.Swap{CID: was})
	return conflictOr(err, key)
}

func (d direct) Delete(ctx context.Context, key atproto.Key, was string) error {
	_, err := d.repo.DeleteRecord(ctx, key, atproto.Swap{CID: was})
	return conflictOr(err, key)
}

func conflictOr(err error, key atproto.Key) error {
	if errors.Is(err, atproto.ErrInvalidSwap) {
		return Refuse("the record %s changed at the same time: try again", key.Path())
	}
	return err
}

func (d direct) List(ctx context.Context, collection string) (map[string]*atproto.Record, error) {
	records, cursor, size := map[string]*atproto.Record{}, "", 0
	for range maxPages {
		page, next, err := d.repo.ListRecords(ctx, collection, cursor, 100)
		if err != nil {
			return nil, err
		}
		for i := range page {
			records[page[i].RKey] = &page[i].Record
			size += len(page[i].RKey) + atproto.Footprint(page[i].Value)
		}
		if size > maxListBytes {
			break
		}
		if cursor = next; cursor == "" || len(page) == 0 {
			return records, nil
		}
	}
	return nil, fmt.Errorf("%w: %s has more than %d pages, or needs more than %d bytes of memory", atproto.ErrBadData, collection, maxPages, maxListBytes)
}
