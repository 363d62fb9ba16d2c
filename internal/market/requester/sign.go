package requester

import (
	"context"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// signTerm is how long a sign of life stands: bidders keep the guests of a requester
	// that says nothing for as long, and a day more.
	signTerm = 7 * 24 * time.Hour
	// refreshAfter is when it is written anew, at the next look: an outage of days does no
	// harm.
	refreshAfter = 20 * time.Hour
)

// signs remember when the signs of life were written: one is for all guests of an account.
type signs struct {
	mu sync.Mutex // guards at
	at map[signKey]time.Time
}

// signKey is an account and the key of its sign of life there.
type signKey struct {
	Key
	holder string
}

func (s *signs) get(k signKey) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[k]
}

func (s *signs) set(k signKey, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at == nil {
		s.at = map[signKey]time.Time{}
	}
	s.at[k] = at
}

// any tells whether an account has needed a sign of life.
func (s *signs) any(account Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.at {
		if k.Key == account {
			return true
		}
	}
	return false
}

// live keeps the sign of life of an attempt's holder fresh. It stands before the first
// award does, and tidy refreshes it. Whoever trusts doesn't read it again where it was seen
// to be fresh.
func (r *Environment) live(ctx context.Context, own market.Own, workspace string, a *v1alpha1.ContractAttempt, trust bool) error {
	k, now := signKey{Key{Workspace: workspace, Repo: a.Repo}, a.Holder}, r.Clock.Now()
	fresh := func(at time.Time) bool { return now.Sub(at).Abs() < signTerm/2 }
	if trust && fresh(r.signs.get(k)) {
		return nil
	}
	key := atproto.Key{Collection: lexicons.MarketRequester, RKey: a.Holder}
	is, err := own.Get(ctx, key)
	if err != nil {
		return err
	}
	was := ""
	if is != nil {
		was = is.CID
		v, err := market.Decode[socialweb.MarketRequester](key.Collection, is)
		if err == nil {
			at, err := time.Parse(time.RFC3339, v.RefreshedAt)
			if err == nil && now.Sub(at).Abs() < refreshAfter {
				r.seen(k, at, trust)
				return nil
			}
		}
	}
	sign := &socialweb.MarketRequester{RefreshedAt: now.UTC().Format(time.RFC3339), TermSeconds: int64(signTerm.Seconds())}
	if _, err := market.Put(ctx, own, a.DID, key, sign, was); err != nil {
		return err
	}
	r.seen(k, now, trust)
	return nil
}

// seen a sign of life. The first time that a contract needs it, tidy begins to look after it.
func (r *Environment) seen(k signKey, at time.Time, first bool) {
	r.signs.set(k, at)
	if first {
		r.Wake(k.Key)
	}
}
