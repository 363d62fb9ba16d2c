package atproto

import (
	"context"
	"net/url"
	"slices"

	"github.com/bluesky-social/indigo/atproto/syntax"
)

// Limits of ListReposByCollection.
const (
	reposPageSize    = "500"
	maxReposPages    = 20
	maxReposResponse = 2 << 20
)

// ListReposByCollection finds the accounts that have records in a collection. It queries the relay
// at cfg.PDS. The argument limit is the maximum number of DIDs to return, and the boolean is true
// if the list is incomplete. The result is only a hint, because the relay provides no proof.
func ListReposByCollection(ctx context.Context, cfg Config, collection string, limit int) (dids []string, more bool, err error) {
	cfg.DID = anyDID
	if cfg, err = cfg.complete(); err != nil {
		return nil, false, err
	}
	relay, params := newRPC(cfg), url.Values{"collection": {collection}, "limit": {reposPageSize}}
	for range maxReposPages {
		var page struct {
			Cursor string
			Repos  []struct{ DID string }
		}
		if err := relay.call(ctx, &call{method: "com.atproto.sync.listReposByCollection", params: params, did: anyDID, out: &page, limit: maxReposResponse}); err != nil {
			return nil, false, err
		}
		for _, repo := range page.Repos {
			if _, err := syntax.ParseDID(repo.DID); err != nil || slices.Contains(dids, repo.DID) {
				continue
			}
			if len(dids) >= limit {
				return dids, true, nil
			}
			dids = append(dids, repo.DID)
		}
		if page.Cursor == "" || len(page.Repos) == 0 {
			return dids, false, nil
		}
		params.Set("cursor", page.Cursor)
	}
	return dids, true, nil
}
