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
	// heartbeatTerm is how long a heartbeat is valid. Bidders keep the guests of an absent requester for at
	// least this long, plus one day.
	heartbeatTerm = 7 * 24 * time.Hour
	// refreshAfter is the age at which a heartbeat is rewritten. It leaves a margin of several days for outages.
	refreshAfter = 20 * time.Hour
)

// heartbeatTimes stores when each heartbeat was written. One heartbeat covers all guests whose
// awards have the same holder (see Account.Holder).
type heartbeatTimes struct {
	mu sync.Mutex // guards at
	at map[heartbeatKey]time.Time
}

// heartbeatKey identifies a heartbeat by account and holder.
type heartbeatKey struct {
	Key
	holder string
}

func (s *heartbeatTimes) get(k heartbeatKey) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[k]
}

func (s *heartbeatTimes) set(k heartbeatKey, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at == nil {
		s.at = map[heartbeatKey]time.Time{}
	}
	s.at[k] = at
}

// any reports whether a heartbeat time is stored for the account.
func (s *heartbeatTimes) any(account Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.at {
		if k.Key == account {
			return true
		}
	}
	return false
}

// nextPass returns the time of an account's next reconcile. That time is gcInterval after the
// account's oldest heartbeat was written, but at most gcInterval from now. The result has no
// monotonic clock reading, so the wait continues to elapse while the machine sleeps.
func (s *heartbeatTimes) nextPass(account Key, now time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := now.Round(0).Add(gcInterval)
	for k, at := range s.at {
		if due := at.Add(gcInterval); k.Key == account && due.After(now) && due.Before(next) {
			next = due
		}
	}
	return next
}

// refreshHeartbeat writes a heartbeat for an attempt's holder (see Account.Holder), unless a recent
// heartbeat exists. The heartbeat must exist before the first award is written. If the last
// argument is true and the heartbeat is known to be recent, the record is not read again.
func (r *Environment) refreshHeartbeat(ctx context.Context, own market.Own, workspace string, a *v1alpha1.ContractAttempt, trust bool) error {
	k, now := heartbeatKey{Key{Workspace: workspace, Repo: a.Repo}, a.Holder}, r.Clock.Now().Round(0) // a heartbeat also ages during sleep
	fresh := func(at time.Time) bool { return now.Sub(at).Abs() < heartbeatTerm/2 }
	if trust && fresh(r.heartbeats.get(k)) {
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
				r.recordHeartbeat(k, at, trust)
				return nil
			}
		}
	}
	sign := &socialweb.MarketRequester{RefreshedAt: now.UTC().Format(time.RFC3339), TermSeconds: int64(heartbeatTerm.Seconds())}
	if _, err := market.Put(ctx, own, a.DID, key, sign, was); err != nil {
		return err
	}
	r.recordHeartbeat(k, now, trust)
	return nil
}

// recordHeartbeat stores the time of a heartbeat. If the last argument is true, it also enqueues
// the account, so that the account's reconciler keeps the heartbeat fresh.
func (r *Environment) recordHeartbeat(k heartbeatKey, at time.Time, first bool) {
	r.heartbeats.set(k, at)
	if first {
		r.Enqueue(k.Key)
	}
}
