package atproto

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
)

const (
	// blocksPerRequest keeps the URL of a getBlocks request below 8 KiB, which is a common limit of proxies.
	blocksPerRequest = 100
	// parallelBlockRequests is the number of concurrent getBlocks requests of one tree.
	parallelBlockRequests = 8
	// maxChangeBytes limits the download of a repository's recent changes.
	maxChangeBytes = 1 << 20
	// The whole repository is downloaded in one request if both of these conditions hold:
	//
	//   - The selected collections have at least manyRecords records.
	//   - They have at least oursPerOther times as many records as the rest of the repository.
	//
	// The size of that download is limited to bytesPerRecord for each selected record.
	manyRecords, oursPerOther, bytesPerRecord = 1000, 4, 4 << 10
)

// tree downloads the part of a repository's Merkle search tree that contains the selected
// collections. The cost depends on the size of those collections, and only logarithmically on the
// rest of the repository. Every block is verified against a signed commit, so the PDS can neither
// add nor omit a record.
type tree struct {
	client      *Client
	collections []string
	// If withRecords is true, the records are downloaded in addition to the tree's nodes.
	withRecords bool
	// size is the total number of bytes in t.blocks. It must not exceed t.limit.
	limit, size int64
	blocks      *carproof.Blocks
	// The field named "at" is the newest commit that was read, and root is the root of that
	// commit's tree.
	at   Commit
	root cid.Cid
	// skipChanges is set if the recent changes are too costly to read. Some PDSes ignore the
	// "since" parameter.
	skipChanges bool
}

func (c *Client) newTree(collections []string, limit int64) *tree {
	return &tree{client: c, collections: slices.Sorted(slices.Values(collections)), limit: limit, blocks: carproof.NewBlocks()}
}

// load reads the latest commit and downloads the blocks that are missing. It returns ErrIncomplete if the PDS does
// not provide them.
func (t *tree) load(ctx context.Context) (*carproof.Selection, error) {
	since := t.at.Rev
	mayReadAll := t.withRecords && since == ""
	if err := t.readHead(ctx); err != nil {
		return nil, err
	}
	for failures := 0; ; {
		selection, missing, err := t.missing()
		if err != nil || len(missing) == 0 {
			return selection, err
		}
		// One request returns all changes, whereas getBlocks requires a request for each level of the tree.
		if since != "" && !t.skipChanges {
			if err := t.readChanges(ctx, since, maxChangeBytes); err != nil {
				return nil, err
			}
			since = ""
			continue
		}
		// With the reference PDS, one getRepo request is four times as fast as fetching the same
		// blocks with getBlocks.
		if mayReadAll && selection.Inside >= max(manyRecords, oursPerOther*selection.Outside) {
			if err := t.readChanges(ctx, "", min(selection.Inside*bytesPerRecord, t.limit/2)); err != nil {
				return nil, err
			}
			mayReadAll = false
			continue
		}
		err = t.readBlocks(ctx, missing)
		if err == nil {
			continue
		}
		// A PDS deletes the blocks that a commit replaces. If blocks are gone, continue from the
		// repository's latest commit.
		if failures++; !errors.Is(err, errBlocksGone) || failures == carAttempts {
			return nil, err
		}
		since = t.at.Rev
		if err := t.readHead(ctx); err != nil {
			return nil, err
		}
	}
}

// prune discards the blocks that do not belong to the current commit's selection.
func (t *tree) prune(selection *carproof.Selection) {
	kept := carproof.NewBlocks()
	t.size = kept.Add(selection.Nodes)
	if t.withRecords {
		t.size += kept.Add(t.blocks.Subset(maps.Values(selection.Records)))
	}
	t.blocks = kept
}

// missing returns the known part of the tree, and the blocks to download next.
func (t *tree) missing() (*carproof.Selection, []cid.Cid, error) {
	if t.size > t.limit {
		return nil, nil, errOversized
	}
	selection, err := t.blocks.Select(t.root, t.collections)
	if err != nil {
		return nil, nil, badData(err)
	}
	missing := cid.NewSet()
	for _, id := range selection.Missing {
		missing.Add(id)
	}
	for _, id := range selection.Records {
		if t.withRecords && !t.blocks.Has(id) {
			missing.Add(id)
		}
	}
	return selection, missing.Keys(), nil
}

// readHead reads the latest commit. It also reads the nodes on one path through the tree. That path
// leads from the root to the start of the first selected collection.
//
// Bluesky's collections sort before this project's collections. The two groups therefore share only
// the nodes on that path. After a user posts or likes something on Bluesky, no other nodes have to
// be read again.
func (t *tree) readHead(ctx context.Context) error {
	c, first := t.client, "com.example.none" // any proof contains the commit
	if len(t.collections) > 0 {
		first = t.collections[0]
	}
	params := url.Values{"did": {c.cfg.DID}, "collection": {first}, "rkey": {"-"}}
	err := c.fetchCAR(ctx, &call{method: "com.atproto.sync.getRecord", params: params, did: c.cfg.DID, limit: maxProofBytes},
		func(b *carproof.Blocks) error { return t.advance(ctx, b) })
	if !errors.Is(err, ErrRecordNotFound) && !isInternalError(err) {
		return err
	}
	// This PDS does not prove that a record is absent, so it did not return the nodes on the path.
	// Those nodes would be missing after every Bluesky post. Each post would then trigger a
	// download of all recent changes, so disable such downloads.
	t.skipChanges = true
	latest, err := c.LatestCommit(ctx)
	if err != nil {
		return err
	}
	id, err := cid.Decode(latest.CID)
	if err != nil {
		return fmt.Errorf("%w: CID of the latest commit: %w", ErrBadData, err)
	}
	b, err := c.getBlocks(ctx, []cid.Cid{id}, maxProofBytes)
	if err != nil {
		return err
	}
	return t.advance(ctx, b)
}

// readChanges reads the latest commit and the blocks that were written after the given rev. If the
// rev is empty, it reads all blocks. The download is only an optimization, so a failed request is
// ignored.
func (t *tree) readChanges(ctx context.Context, since string, limit int64) error {
	c := t.client
	params := url.Values{"did": {c.cfg.DID}}
	if since != "" {
		params.Set("since", since)
	}
	var b *carproof.Blocks
	err := c.rpc.call(ctx, &call{
		method: "com.atproto.sync.getRepo", params: params, did: c.cfg.DID, limit: limit,
		consume: func(r io.Reader) (err error) {
			if b, err = carproof.Read(r); err != nil {
				return badData(err)
			}
			return nil
		},
	})
	if t.skipChanges = errors.Is(err, ErrBadData); err == nil && b.Has(b.Root()) {
		return t.advance(ctx, b)
	}
	return nil
}

// advance verifies the commit at the root of b, makes it the current commit, and keeps the blocks.
func (t *tree) advance(ctx context.Context, b *carproof.Blocks) error {
	commit, at, err := t.client.verifiedCommit(ctx, b)
	if err != nil {
		return err
	}
	t.at, t.root = at, commit.Data
	t.size += t.blocks.Add(b)
	return nil
}

// readBlocks downloads the given blocks. If some of them no longer exist, it still downloads the
// others.
func (t *tree) readBlocks(ctx context.Context, ids []cid.Cid) error {
	var mu sync.Mutex // guards gone, t.blocks and t.size
	var gone error
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallelBlockRequests)
	for batch := range slices.Chunk(ids, blocksPerRequest) {
		requests.Go(func() error {
			b, err := t.client.getBlocks(ctx, batch, t.limit/parallelBlockRequests)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, errBlocksGone):
				gone = err
			case err != nil:
				return err
			default:
				if t.size += t.blocks.Add(b); t.size > t.limit {
					return errOversized
				}
			}
			return nil
		})
	}
	if err := requests.Wait(); err != nil {
		return err
	}
	return gone
}

// errBlocksGone means that the PDS no longer has a requested block.
var errBlocksGone = fmt.Errorf("%w: the PDS did not return all requested blocks", ErrIncomplete)

// getBlocks calls com.atproto.sync.getBlocks. The first CID in ids becomes the root of the result.
func (c *Client) getBlocks(ctx context.Context, ids []cid.Cid, limit int64) (b *carproof.Blocks, err error) {
	params := url.Values{"did": {c.cfg.DID}}
	for _, id := range ids {
		params.Add("cids", id.String())
	}
	err = c.rpc.call(ctx, &call{
		method: "com.atproto.sync.getBlocks", params: params, did: c.cfg.DID, limit: limit,
		consume: func(r io.Reader) (err error) {
			if b, err = carproof.ReadRootless(r, ids[0]); err != nil {
				return badData(err)
			}
			return nil
		},
	})
	refusal, refused := errors.AsType[*XRPCError](err)
	switch {
	case err == nil && !slices.ContainsFunc(ids, func(id cid.Cid) bool { return !b.Has(id) }):
		return b, nil
	case err == nil, refused && refusal.Status == http.StatusBadRequest && errors.Is(err, ErrUnavailable):
		return nil, errBlocksGone
	case errors.Is(err, ErrUnavailable), errors.Is(err, errNotLocated), errors.Is(err, ErrUnauthorized):
		// The PDS may be down, or it may just not implement getBlocks. Return ErrIncomplete, so
		// that the caller tries another method. If the PDS is down, that method fails too.
		return nil, fmt.Errorf("%w: %s", ErrIncomplete, err.Error())
	}
	return nil, err
}
