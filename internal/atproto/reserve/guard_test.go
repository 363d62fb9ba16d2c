package reserve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/lexicons"
)

type value = map[string]any

// account is a fake repository with several rate limits, each of which allows a number of write
// points. The repository reports only the limit that has the fewest points left.
type account struct {
	atproto.Repo
	t       *testing.T
	clock   *clocktesting.FakeClock
	windows []Window
	records map[string]map[string]value
}

func newAccount(t *testing.T, windows ...Window) *account {
	a := &account{t: t, clock: clocktesting.NewFakeClock(time.Now()), windows: slices.Clone(windows), records: map[string]map[string]value{}}
	for _, c := range collections {
		a.records[c] = map[string]value{}
	}
	return a
}

func (*account) DID() string  { return "did:x:a" }
func (*account) Host() string { return "pds" }

func (a *account) ListRecords(_ context.Context, collection, cursor string, limit int) (page []atproto.ListedRecord, next string, err error) {
	for _, rkey := range slices.Sorted(maps.Keys(a.records[collection])) {
		if rkey > cursor && len(page) < limit {
			page, next = append(page, atproto.ListedRecord{RKey: rkey, Record: atproto.Record{Value: a.records[collection][rkey]}}), rkey
		}
	}
	return page, next, nil
}

func (a *account) replica() *Guard {
	return NewGuard(a, budget.New("pds", budget.Options{Clock: a.clock}), a.clock)
}

func (a *account) write(g *Guard, w Write) error {
	return g.Do(a.t.Context(), w, func() error {
		for i := range a.windows {
			a.windows[i].Left -= w.Cost()
		}
		tightest := slices.MinFunc(a.windows, func(x, y Window) int { return x.Left - y.Left })
		if tightest.Left < 0 {
			a.t.Fatalf("no points are left for %+v", w)
		}
		if records := a.records[w.Key.Collection]; records != nil {
			records[w.Key.RKey] = w.Value
		}
		g.budget.Observe(budget.Request{Account: a.DID(), Write: true}, http.StatusOK, http.Header{
			"Ratelimit-Limit": {strconv.Itoa(tightest.Limit)}, "Ratelimit-Remaining": {strconv.Itoa(tightest.Left)}, "Ratelimit-Reset": {"3000"},
		})
		return nil
	})
}

func put(collection string, n int, v value) Write {
	return MarketWrite(atproto.Key{Collection: collection, RKey: strconv.Itoa(n)}, v)
}

func requesterWrites(n int) []Write {
	return []Write{
		put(lexicons.MarketRFP, n, value{}), put(lexicons.MarketAward, n, value{"bid": 1}),
		{Value: value{}, Priority: Essential}, put(lexicons.MarketAward, n, value{"bid": 1, "release": 1}),
	}
}

func bidderWrites(n int) []Write {
	receipt := func(state string) Write { return put(lexicons.MarketReceipt, n, value{"state": state}) }
	return []Write{put(lexicons.MarketBid, n, value{}), receipt("claimed"), receipt("held"), receipt("released")}
}

// An rfp or a bid starts a deal, which later needs more records. The guard must allow a new deal
// only if the rate limit leaves room for those records. In this test, two replicas start deals
// until the guard refuses. Every started deal must then finish, despite restarts and competing
// writes.
func TestStartedDealsFinish(t *testing.T) {
	for side, writes := range map[string]func(int) []Write{"requester": requesterWrites, "bidder": bidderWrites} {
		for _, windows := range [][]Window{{{5000, 400}, {35000, 9000}}, {{5000, 5000}, {35000, 400}}, {{3000, 380}, {5000, 400}}} {
			t.Run(fmt.Sprint(side, windows), func(t *testing.T) {
				a := newAccount(t, windows...)
				replicas := []*Guard{a.replica(), a.replica()}
				var started []int
				for n := range 60 {
					if a.write(replicas[n%2], writes(n)[0]) == nil {
						started = append(started, n)
					}
					_ = a.write(replicas[n%2], Write{Value: value{}, Priority: Background})
				}
				if len(started) < 30 || len(started) == 60 {
					t.Fatalf("%d deals started, want 30 to 59", len(started))
				}
				for step := 1; step < 4; step++ {
					replicas[step%2] = a.replica()
					for n := range 200 {
						_ = a.write(replicas[n%2], Write{Value: value{}, Priority: Edit})
						_ = a.write(replicas[n%2], put(lexicons.MarketAward, 100+n, value{"release": 1}))
					}
					for _, n := range started {
						if err := a.write(replicas[n%2], writes(n)[step]); err != nil {
							t.Fatalf("deal %d, step %d: %v", n, step, err)
						}
					}
				}
				if err := a.write(replicas[0], put(lexicons.MarketRequester, 0, value{})); err != nil {
					t.Errorf("heartbeat: %v", err)
				}
			})
		}
	}
}

// Before it allows a write, the guard scans the account's records to find the unfinished deals. In
// this test, the account has too many records to scan during one write. Later writes must continue
// the scan. After the rate limit resets, the account must be able to write again.
func TestLargeFleet(t *testing.T) {
	a := newAccount(t, Window{5000, 3000})
	for n := range 2000 {
		a.records[lexicons.MarketAward][strconv.Itoa(n)] = value{"bid": 1}
	}
	g, rfp := a.replica(), put(lexicons.MarketRFP, -1, value{})
	var refused *RefusedError
	if first, second, third := a.write(g, rfp), a.write(g, rfp), a.write(g, rfp); first != nil || atproto.RetryAfter(second) != time.Second || !errors.As(third, &refused) {
		t.Fatalf("got %v, %v and %v; want a probe, a short delay and a refusal", first, second, third)
	}
	a.clock.Step(time.Hour)
	a.windows[0].Left = 5000
	for n := range 50 {
		if err := a.write(g, put(lexicons.MarketRFP, -n, value{})); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeletionIsRetriedSoonAfterARelease(t *testing.T) {
	a := newAccount(t, Window{5000, 28})
	g, writes, deletion := a.replica(), requesterWrites(0), Write{Priority: Progress}
	if err := errors.Join(a.write(g, writes[1]), a.write(g, writes[2])); err != nil {
		t.Fatal(err)
	}
	if err := a.write(g, deletion); atproto.RetryAfter(err) != time.Second {
		t.Errorf("before the release: got %v with a delay of %s, want a delay of 1s", err, atproto.RetryAfter(err))
	}
	if err := errors.Join(a.write(g, writes[3]), a.write(g, deletion)); err != nil {
		t.Errorf("after the release: %v", err)
	}
}
