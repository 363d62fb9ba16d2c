package oauth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	indigo "github.com/bluesky-social/indigo/atproto/auth/oauth"
	"golang.org/x/sync/singleflight"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// lockTime is how long a replica locks the stored tokens for a refresh. It is long enough for
	// two requests, plus a margin for differences between the replicas' clocks.
	lockTime = 3 * time.Minute
	// graceTime is a one-time extension of an expired lock. The lock may have expired during an
	// outage of the store. In that case, the replica that holds the lock may still have new tokens,
	// and needs time to save them.
	graceTime = 15 * time.Second
	// renewTimeout limits the wait for the lock. saveTimeout limits the retries to save the result
	// of a refresh.
	renewTimeout, saveTimeout = 30 * time.Second, 24 * time.Hour
	// pollInterval is how often a locked or unavailable store is tried again.
	pollInterval = 100 * time.Millisecond
	// holdOff is how long the error of a refused refresh is returned without another attempt.
	holdOff = time.Minute
	// maxToken limits the size of a token or a nonce, in bytes.
	maxToken = 4096
)

// Auth implements atproto.NonceAuth for a Session.
type Auth struct {
	did    string
	signer *indigo.ClientSession // a template without tokens
	vault  *vault
	http   *http.Client
	flight singleflight.Group

	renewing     sync.Mutex // guards the fields below
	refusal      error
	refusedUntil time.Time

	mu         sync.Mutex // guards the fields below
	generation uint64
	current    tokens
	nonce      string
}

var _ atproto.NonceAuth = (*Auth)(nil)

// NewAuth returns the Auth for a session. It sends nothing yet.
func NewAuth(s *Session, store Store, client *http.Client) (*Auth, error) {
	signer, err := s.client()
	if err != nil {
		return nil, errInvalidSession
	}
	vault, err := newVault(store, s)
	return &Auth{did: s.DID, signer: signer, vault: vault, http: client}, err
}

// SetNonce implements atproto.NonceAuth.
func (a *Auth) SetNonce(nonce string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(nonce) <= maxToken {
		a.nonce = nonce
	}
}

// Authorize implements atproto.Auth.
func (a *Auth) Authorize(ctx context.Context, request *http.Request) (uint64, error) {
	current, nonce, generation := a.state()
	if generation == 0 {
		if err := a.Renew(ctx, 0); err != nil {
			return 0, err
		}
		current, nonce, generation = a.state()
	}
	signer, target := a.session(current), *request.URL
	signer.Data.DPoPHostNonce, target.RawQuery = nonce, ""
	proof, err := signer.NewHostDPoP(request.Method, target.String())
	request.Header.Set("Authorization", "DPoP "+current.Access)
	request.Header.Set("DPoP", proof)
	return generation, err
}

func (a *Auth) state() (current tokens, nonce string, generation uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.current, a.nonce, a.generation
}

// session returns a copy of a.signer that contains the given tokens.
func (a *Auth) session(t tokens) *indigo.ClientSession {
	data := *a.signer.Data
	data.AccessToken, data.RefreshToken = t.Access, t.Refresh
	return &indigo.ClientSession{
		Config: a.signer.Config, DPoPPrivateKey: a.signer.DPoPPrivateKey, Data: &data,
		PersistSessionCallback: func(context.Context, *indigo.ClientSessionData) {}, // it cannot report an error
	}
}

// Renew implements atproto.Auth. The renewal continues even if ctx ends. An abandoned refresh would
// lose the new tokens. The session would then be lost too, because a refresh token works only once.
func (a *Auth) Renew(ctx context.Context, generation uint64) error {
	result := a.flight.DoChan(strconv.FormatUint(generation, 10), func() (any, error) {
		return nil, a.renew(context.WithoutCancel(ctx), generation)
	})
	select {
	case r := <-result:
		if r.Err != nil {
			return fmt.Errorf("OAuth session of %s: %w", a.did, r.Err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("OAuth session of %s: %w: %w", a.did, atproto.ErrUnavailable, ctx.Err())
	}
}

// renew replaces this replica's tokens with the tokens in the store. If the stored tokens are the
// ones that the PDS has rejected, renew refreshes them first.
func (a *Auth) renew(ctx context.Context, generation uint64) error {
	a.renewing.Lock()
	defer a.renewing.Unlock()
	refused, _, now := a.state()
	if now != generation {
		return nil
	}
	for deadline := time.Now().Add(renewTimeout); ; {
		stored, locked, err := a.lockIfCurrent(ctx, refused)
		switch {
		case err != nil:
			return err
		case locked:
			if err := a.refresh(ctx, stored); err != nil {
				return err
			}
		case stored != refused:
			a.mu.Lock()
			a.current, a.generation = stored, generation+1
			a.mu.Unlock()
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%w: another replica is refreshing the session", atproto.ErrUnavailable)
		default:
			time.Sleep(pollInterval)
		}
	}
}

// lockIfCurrent returns the stored tokens. If the stored tokens are the ones that the PDS rejected,
// it also tries to lock them for a refresh.
func (a *Auth) lockIfCurrent(ctx context.Context, refused tokens) (stored tokens, locked bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, atproto.DefaultTimeout)
	defer cancel()
	s, err := a.vault.load(ctx)
	if err != nil || s.Tokens != refused || time.Now().Before(s.LockedUntil) {
		return s.Tokens, false, err
	}
	if time.Now().Before(a.refusedUntil) {
		return s.Tokens, false, a.refusal
	}
	if s.Extended = !s.LockedUntil.IsZero() && !s.Extended; s.Extended {
		s.LockedUntil = time.Now().Add(graceTime)
		_, err = a.vault.swap(ctx, s)
		return s.Tokens, false, err
	}
	s.LockedUntil = time.Now().Add(lockTime)
	locked, err = a.vault.swap(ctx, s)
	return s.Tokens, locked, err
}

// refresh exchanges the locked tokens for new tokens and saves the new ones. If the exchange fails,
// it unlocks the old tokens.
func (a *Auth) refresh(ctx context.Context, sent tokens) error {
	transport, session := newTransport(a.http), a.session(sent)
	// On most PDSes, the authorization server is the PDS itself, so try the PDS's nonce. If that
	// nonce is wrong, indigo retries with the right one.
	_, nonce, _ := a.state()
	session.Client, session.Data.DPoPAuthServerNonce = transport.client(), nonce
	_, err := session.RefreshTokens(ctx)
	received := tokens{session.Data.AccessToken, session.Data.RefreshToken}
	switch {
	case err == nil && received.Access != sent.Access && received.Access != "" && received.Refresh != "" && len(received.Access+received.Refresh) <= maxToken:
		return a.save(ctx, sent, received)
	case err == nil:
		err = fmt.Errorf("%w: the authorization server returned invalid tokens", atproto.ErrBadData)
	case transport.status == http.StatusBadRequest || transport.status == http.StatusUnauthorized:
		err = fmt.Errorf("%w: the session has expired or was revoked: log in again (%s)", atproto.ErrUnauthorized, printable.Excerpt(err.Error(), maxServerText))
		a.refusal, a.refusedUntil = err, time.Now().Add(holdOff)
	default:
		err = fmt.Errorf("%w: %s", atproto.ErrUnavailable, printable.Excerpt(err.Error(), maxServerText))
	}
	ctx, cancel := context.WithTimeout(ctx, atproto.DefaultTimeout)
	defer cancel()
	_ = a.vault.replace(ctx, sent, sent) // if unlocking fails, the lock expires
	return err
}

// save stores the result of a refresh. It keeps retrying during an outage of the store, because no
// other copy of the new tokens exists.
func (a *Auth) save(ctx context.Context, sent, received tokens) error {
	for deadline, delay := time.Now().Add(saveTimeout), pollInterval; ; delay = min(2*delay, time.Second) {
		attempt, cancel := context.WithTimeout(ctx, graceTime/3)
		err := a.vault.replace(attempt, sent, received)
		cancel()
		if !errors.Is(err, atproto.ErrUnavailable) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(delay)
	}
}
