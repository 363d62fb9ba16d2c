package market

import (
	"context"
	"errors"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// resolveAfter is how long an account's PDS address is cached. Use ReadFresh before an irreversible step.
	resolveAfter = 5 * time.Minute
	// An ordinary read that can use an account's last document waits at most directoryTimeout for a
	// newer one. After a failure, such reads leave the directory alone for directoryPause.
	directoryTimeout, directoryPause = time.Second, time.Minute
	// directoryGrace is how long lookups must fail before DirectoryDown reports it.
	directoryGrace = 2 * time.Minute
)

// client returns a client for the PDS in an account's DID document. Unless fresh is true, it uses
// the last document for as long as the directory gives no answer.
func (n *Network) client(ctx context.Context, did string, fresh bool) (*atproto.Client, error) {
	now, was := n.Clock.Now(), n.known(did)
	switch {
	case was.lastErr != nil && !awake.Reached(was.until, now):
		return nil, was.lastErr
	case fresh || was.client == nil:
		return n.locate(ctx, did)
	case was.lastErr == nil && awake.Elapsed(was.at, now) < resolveAfter:
		return was.client, nil
	case !awake.Reached(was.directoryPausedUntil, now):
		return was.client, nil
	}
	lookup, cancel := context.WithTimeout(ctx, directoryTimeout)
	defer cancel()
	c, err := n.locate(lookup, did)
	if !isUnanswered(err) || ctx.Err() != nil {
		return c, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.accounts[did]; p != nil {
		p.directoryPausedUntil = now.Add(directoryPause)
	}
	return was.client, nil
}

// DirectoryDown reports whether an account's DID document has been unavailable for some time. Reads
// may still succeed, but a move of the account would go unnoticed. Follow sends an empty key when
// the result changes.
func (n *Network) DirectoryDown(did string) bool {
	since := n.known(did).unansweredSince
	return !since.IsZero() && awake.Elapsed(since, n.Clock.Now()) >= directoryGrace
}

// isUnanswered reports whether a failed lookup has revealed nothing about the account.
func isUnanswered(err error) bool {
	return errors.Is(err, atproto.ErrUnavailable) && !errors.Is(err, pdsnet.ErrAddressRefused)
}

// locate reads an account's DID document, and caches its PDS. An answer that names no usable PDS,
// such as a tombstone, removes the account from the cache.
func (n *Network) locate(ctx context.Context, did string) (*atproto.Client, error) {
	begun := n.Clock.Now()
	c, err := n.resolve(ctx, did)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch p := n.accounts[did]; {
	case isUnanswered(err):
		if p != nil && p.unansweredSince.IsZero() && !errors.Is(ctx.Err(), context.Canceled) {
			p.unansweredSince = begun
		}
		return nil, err
	case err != nil:
		delete(n.accounts, did)
		return nil, err
	case p != nil && p.client.Host() == c.Host():
		p.at, p.unansweredSince, p.directoryPausedUntil = begun, time.Time{}, time.Time{}
		if awake.Reached(p.until, begun) {
			p.lastErr = nil
		}
		return p.client, nil
	}
	n.accounts[did] = &accountLocation{client: c, at: begun}
	return c, nil
}

// resolve returns a new client for the PDS in an account's DID document.
func (n *Network) resolve(ctx context.Context, did string) (*atproto.Client, error) {
	id, err := n.Identities.Resolve(ctx, did)
	if err != nil {
		n.noteRefusal(ctx, did, err)
		return nil, fmt.Errorf("account %s: %w", did, err)
	}
	host, err := pdsnet.NormalizeHost(id.PDSEndpoint())
	if err != nil {
		return nil, fmt.Errorf("account %s: its DID document names no PDS: %w", did, atproto.ErrRepoNotFound)
	}
	c, err := n.newClient(host, did)
	if err != nil {
		return nil, fmt.Errorf("account %s: %w", did, err)
	}
	return c, nil
}
