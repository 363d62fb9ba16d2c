package atproto

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// After a rejected login, the same credentials are not tried again for loginHoldOff. The period
// doubles with each rejection, up to longestHoldOff. A PDS allows only 30 logins in 5 minutes and
// 300 per day, so retrying a wrong password would exhaust the limit. New credentials are tried
// immediately.
const loginHoldOff, longestHoldOff = 30 * time.Second, 6 * time.Hour

// After a login that got no answer, the next one waits for outageHoldOff. The period triples with
// each failure, up to longestOutageHoldOff, because the PDS counts these logins too.
const outageHoldOff, longestOutageHoldOff = time.Second, 8 * time.Minute

// PasswordAuth is a session opened with a password or an app password
// (com.atproto.server.createSession and refreshSession).
type PasswordAuth struct {
	// Permit, if set, is called before each login, before the password is sent. If it returns an
	// error, the login fails with that error, which is not cached. Set Permit before the first use.
	Permit func(context.Context) error

	rpc   *rpc
	creds Credentials
	did   string
	clock clock.PassiveClock
	saved *savedSession

	flight singleflight.Group

	mu sync.Mutex // guards the fields below
	// generation counts the changes of the tokens.
	generation uint64
	// access and refresh are the session's tokens. They are empty if there is no session.
	access, refresh string
	// The field refused caches the error of the last failed login. The cached error expires at
	// refusedUntil. The field refusals counts the consecutive rejections.
	refused      error
	refusedUntil time.Time
	refusals     int
	// outageWait is the delay after the last login that got no answer, or zero.
	outageWait time.Duration
}

var _ Auth = (*PasswordAuth)(nil)

// NewPasswordAuth returns an Auth that logs in on first use. It uses these fields of cfg: PDS, DID,
// HTTP, Budget, Clock, Timeout and UserAgent. If the session belongs to an account other than
// cfg.DID, the Auth returns ErrUnauthorized.
func NewPasswordAuth(cfg Config, creds Credentials) (*PasswordAuth, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	return newPasswordAuth(newRPC(cfg), cfg, creds), nil
}

func newPasswordAuth(r *rpc, cfg Config, creds Credentials) *PasswordAuth {
	return &PasswordAuth{rpc: r, creds: creds, did: cfg.DID, clock: cfg.Clock}
}

// Authorize implements Auth.
func (a *PasswordAuth) Authorize(ctx context.Context, req *http.Request) (uint64, error) {
	access, gen := a.token()
	if access == "" {
		if err := a.Renew(ctx, gen); err != nil {
			return 0, err
		}
		access, gen = a.token()
	}
	req.Header.Set("Authorization", "Bearer "+access)
	return gen, nil
}

// Renew implements Auth. Concurrent callers share one refresh. If the PDS rejects the refresh
// token, they also share one login.
func (a *PasswordAuth) Renew(ctx context.Context, generation uint64) error {
	// The renewal ignores the caller's cancellation, because an interrupted refresh would lose the
	// new refresh token for all callers.
	//
	// Only callers with the same generation share a renewal. A renewal for an outdated generation
	// does nothing. If a caller with the current generation joined that renewal, the caller would
	// get no new tokens.
	ch := a.flight.DoChan(strconv.FormatUint(generation, 10), func() (any, error) {
		return nil, a.renew(context.WithoutCancel(ctx), generation)
	})
	select {
	case r := <-ch:
		if r.Err == nil {
			return nil
		}
		return fmt.Errorf("session of %s at %s: %w", a.did, a.rpc.host, r.Err)
	case <-ctx.Done():
		return fmt.Errorf("session of %s at %s: %w: %w", a.did, a.rpc.host, ErrUnavailable, ctx.Err())
	}
}

func (a *PasswordAuth) renew(ctx context.Context, generation uint64) error {
	a.mu.Lock()
	current, refresh := a.generation, a.refresh
	refused := a.refused
	if refused != nil && awake.Reached(a.refusedUntil, a.clock.Now()) {
		refused, a.refused = nil, nil
	}
	a.mu.Unlock()
	if current != generation {
		return nil // another caller has renewed the session
	}
	if refused != nil {
		return refused
	}
	if done, err := a.resume(ctx, refresh); done {
		return err
	}
	if a.Permit != nil {
		if err := a.Permit(ctx); err != nil {
			return err
		}
	}
	if saved := a.saved.load(ctx); saved != refresh {
		if done, err := a.resume(ctx, saved); done {
			return err
		}
	}
	out, err := a.rpc.createSession(ctx, a.did, a.creds)
	if err != nil {
		a.holdOff(err)
		return err
	}
	return a.adopt(ctx, out)
}

// resume exchanges a refresh token for new tokens. done is false if the refresh token is empty or
// the PDS refuses it.
func (a *PasswordAuth) resume(ctx context.Context, refresh string) (done bool, err error) {
	if refresh == "" {
		return false, nil
	}
	out, err := a.rpc.refreshSession(ctx, a.did, refresh)
	if err != nil {
		return !errors.Is(err, ErrUnauthorized), err
	}
	return true, a.adopt(ctx, out)
}

// adopt stores a session's tokens if the session belongs to the configured account.
func (a *PasswordAuth) adopt(ctx context.Context, s session) error {
	if s.DID != a.did || s.AccessJwt == "" || s.RefreshJwt == "" {
		err := fmt.Errorf("%w: the session belongs to account %q, not %q", ErrUnauthorized, s.DID, a.did)
		a.holdOff(err)
		return err
	}
	a.saved.save(ctx, s)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.generation++
	a.access, a.refresh = s.AccessJwt, s.RefreshJwt
	a.refused, a.refusals, a.outageWait = nil, 0, 0
	return nil
}

// holdOff delays the next login after one has failed with err, unless the PDS has not received it.
func (a *PasswordAuth) holdOff(err error) {
	if _, ok := errors.AsType[*unsent](err); ok {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	var wait time.Duration
	if errors.Is(err, ErrRateLimited) || errors.Is(err, ErrUnauthorized) || errors.Is(err, ErrRepoInactive) {
		// The PDS limits logins per day. Without a growing delay, a wrong password would exhaust that
		// limit, and the corrected password would be rejected too.
		wait = max(RetryAfter(err), min(loginHoldOff<<min(a.refusals, 16), longestHoldOff))
		a.refusals++
	} else {
		a.outageWait = min(max(3*a.outageWait, outageHoldOff), longestOutageHoldOff)
		wait = a.outageWait
	}
	a.refused, a.refusedUntil = err, a.clock.Now().Add(wait)
}

// Logout ends the session at the PDS, if there is one. The next use logs in again.
func (a *PasswordAuth) Logout(ctx context.Context) error {
	a.mu.Lock()
	refresh := a.refresh
	a.access, a.refresh = "", ""
	a.generation++
	a.mu.Unlock()
	if refresh == "" {
		return nil
	}
	if err := a.rpc.deleteSession(ctx, a.did, refresh); err != nil {
		return fmt.Errorf("log out %s: %w", a.did, err)
	}
	return nil
}

func (a *PasswordAuth) token() (string, uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.access, a.generation
}
