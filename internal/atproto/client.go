package atproto

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// Client accesses one account's repository over XRPC. Reads are anonymous, so they also work if no
// session can be opened. Writes are authorized by Config.Auth.
type Client struct {
	// exported is true after the first export. Starting with the second export, the downloaded tree
	// is kept in lastExport for reuse.
	exported   atomic.Bool
	lastExport atomic.Pointer[tree]

	cfg Config
	rpc *rpc
	// A PDS can deviate from the reference PDS in ways that the lexicons allow. ProbeSwap sets one
	// of these flags for each deviation that it finds:
	//
	//   - nullIgnored: The PDS does not treat a null swapRecord as a condition.
	//   - omitsCommit: The PDS's putRecord responses contain no commit.
	//   - swapFailureIs5xx: The PDS reports a failed swap as an internal error.
	nullIgnored, omitsCommit, swapFailureIs5xx atomic.Bool
	// latest is the most recent result of getLatestCommit.
	latest atomic.Pointer[Commit]
}

var _ Repo = (*Client)(nil)

// NewClient returns a client. It sends no requests.
func NewClient(cfg Config) (*Client, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	return &Client{cfg: cfg, rpc: newRPC(cfg)}, nil
}

// DID implements Repo.
func (c *Client) DID() string { return c.cfg.DID }

// Host implements Repo.
func (c *Client) Host() string { return c.cfg.PDS }

// Budget returns the request budget, which all clients of the same host share.
func (c *Client) Budget() *budget.Budget { return c.cfg.Budget }

// Keys returns the resolver for the account's signing key, so that event sources can share it.
func (c *Client) Keys() KeyResolver { return c.cfg.Keys }

// CheckAuth calls com.atproto.server.getSession to verify that the credentials belong to this
// account. It returns ErrUnauthorized if the credentials are not valid for the account, or if the
// client has none.
func (c *Client) CheckAuth(ctx context.Context) error {
	if c.cfg.Auth == nil {
		return c.noAuth()
	}
	var out session
	err := c.rpc.call(ctx, &call{method: "com.atproto.server.getSession", did: c.cfg.DID, prerequisite: true, auth: c.cfg.Auth, secret: true, out: &out})
	if err != nil {
		return err
	}
	if out.DID != c.cfg.DID {
		return fmt.Errorf("session at %s: %w: it belongs to account %q, not %q", c.cfg.PDS, ErrUnauthorized, out.DID, c.cfg.DID)
	}
	return nil
}

func (c *Client) noAuth() error {
	return fmt.Errorf("%s at %s: %w: no credentials", c.cfg.DID, c.cfg.PDS, ErrUnauthorized)
}

// LatestCommit implements Repo.
func (c *Client) LatestCommit(ctx context.Context) (Commit, error) {
	var out struct {
		CID string `json:"cid"`
		Rev string `json:"rev"`
	}
	err := c.rpc.call(ctx, &call{
		method: "com.atproto.sync.getLatestCommit", params: url.Values{"did": {c.cfg.DID}}, did: c.cfg.DID, prerequisite: true, out: &out,
	})
	if errors.Is(err, errNotLocated) {
		return Commit{}, fmt.Errorf("%w: %w", ErrRepoNotFound, err)
	}
	if err != nil {
		return Commit{}, err
	}
	at, err := c.checkCommit(out.CID, out.Rev)
	if err == nil {
		c.latest.Store(&at)
	}
	return at, err
}

// checkCommit validates the CID and the rev of a commit. An invalid rev could not be compared with
// other revs.
func (c *Client) checkCommit(id, rev string) (Commit, error) {
	if _, err := syntax.ParseTID(rev); err != nil {
		return Commit{}, fmt.Errorf("commit of %s at %s: %w: %w", c.cfg.DID, c.cfg.PDS, ErrBadData, err)
	}
	if _, err := syntax.ParseCID(id); err != nil {
		return Commit{}, fmt.Errorf("commit of %s at %s: %w: %w", c.cfg.DID, c.cfg.PDS, ErrBadData, err)
	}
	return Commit{CID: id, Rev: rev}, nil
}

// checkRepoStatus requests the latest commit to find out why a call returned errNotLocated. If the
// repository is missing or inactive, that request fails with a specific error. checkRepoStatus
// returns nil if the repository exists and is active.
func (c *Client) checkRepoStatus(ctx context.Context) error {
	_, err := c.LatestCommit(ctx)
	return err
}

// checkKey rejects a key that the PDS would reject or misinterpret.
func checkKey(k Key) error {
	if err := checkCollection(k.Collection); err != nil {
		return err
	}
	if _, err := syntax.ParseRecordKey(k.RKey); err != nil {
		return fmt.Errorf("%s: %w: %w", k.Path(), ErrInvalidRecord, err)
	}
	return nil
}

func checkCollection(collection string) error {
	if _, err := syntax.ParseNSID(collection); err != nil {
		return fmt.Errorf("collection %q: %w: %w", collection, ErrInvalidRecord, err)
	}
	return nil
}
