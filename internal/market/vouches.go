package market

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

const (
	// Vouched is a special value in a list of allowed bidders or requesters. It admits every
	// account that the installation's own account has vouched for.
	Vouched = "vouched"
	// VouchCollection is the collection in which the Git forge Tangled stores vouches. The record
	// key is the subject's DID, and the field "kind" is either "vouch" or "denounce".
	VouchCollection = "sh.tangled.graph.vouch"

	// maxVouches limits the number of accounts that vouches can admit, because each account can
	// require a connection to another PDS.
	maxVouches = 256
	// rereadVouches is the interval at which vouches are read again even if no event arrives.
	rereadVouches = 10 * time.Minute
)

// Vouches tracks the accounts for which the installation's accounts have vouched.
type Vouches struct {
	network *Network
	changed func()
	added   chan struct{}

	mu       sync.Mutex           // guards accounts
	accounts map[string]*[]string // nil until the account's vouches have been read
}

// NewVouches returns a tracker that calls the given function whenever a result of [Vouches.Of]
// changes.
func NewVouches(n *Network, changed func()) *Vouches {
	return &Vouches{network: n, changed: changed, added: make(chan struct{}, 1), accounts: map[string]*[]string{}}
}

// Of returns the sorted DIDs that an account has vouched for. The method does not block. The first
// call starts to track the account, and the second result is false until the account's vouches have
// been read. During an outage, the method returns the DIDs that it read most recently.
func (v *Vouches) Of(did string) (subjects []string, known bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	list, tracked := v.accounts[did]
	if list != nil {
		return *list, true
	}
	if !tracked {
		v.accounts[did] = nil
		signal(v.added)
	}
	return nil, false
}

// Run tracks the accounts until ctx is canceled.
func (v *Vouches) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for started := map[string]bool{}; ; {
		select {
		case <-ctx.Done():
			return
		case <-v.added:
		}
		v.mu.Lock()
		dids := slices.Collect(maps.Keys(v.accounts))
		v.mu.Unlock()
		for _, did := range dids {
			if started[did] {
				continue
			}
			started[did] = true
			stale := make(chan struct{}, 1)
			running.Go(func() { v.track(ctx, did, stale) })
			running.Go(func() {
				v.network.Follow(ctx, did, func(key atproto.Key) {
					if key.Collection == VouchCollection || key.RKey == "" {
						signal(stale)
					}
				})
			})
		}
	}
}

// track reads an account's vouches whenever they may have changed.
func (v *Vouches) track(ctx context.Context, did string, stale <-chan struct{}) {
	for backoff := minBackoff; ; {
		wait := rereadVouches
		if records, err := v.network.List(ctx, did, VouchCollection); err == nil {
			v.set(ctx, did, vouchedIn(records))
			backoff = minBackoff
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Failed to read vouches, retrying", "did", did)
			wait, backoff = backoff, min(2*backoff, maxBackoff)
		}
		select {
		case <-ctx.Done():
			return
		case <-stale:
		case <-v.network.Clock.After(wait):
		}
	}
}

func (v *Vouches) set(ctx context.Context, did string, subjects []string) {
	if len(subjects) > maxVouches {
		klog.FromContext(ctx).Info("Ignoring some vouches; list the accounts that you need by DID", "did", did, "vouches", len(subjects), "limit", maxVouches)
		subjects = subjects[:maxVouches]
	}
	v.mu.Lock()
	was := v.accounts[did]
	v.accounts[did] = &subjects
	v.mu.Unlock()
	if was == nil || !slices.Equal(*was, subjects) {
		v.changed()
	}
}

// vouchedIn returns the sorted DIDs that the given records vouch for. It skips denouncements and
// records of unknown kinds.
func vouchedIn(records map[string]*atproto.Record) []string {
	var subjects []string
	for subject, record := range records {
		if _, err := syntax.ParseDID(subject); err == nil && record.Value["kind"] == "vouch" {
			subjects = append(subjects, subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

// signal sends to a buffered channel unless a signal is already pending.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
