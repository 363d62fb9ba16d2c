package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/lexicons"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// idlePeriod is the interval at which an idle reference PDS polls for new events.
	idlePeriod = time.Second
	// These goals limit the PDS load of one guest, from its creation to its deletion. The first
	// goal counts rate limit points, and the second counts requests. Each goal covers the requester
	// and the host together.
	pointsPerGuest, requestsPerGuest = 19, 30
)

var marketRows []measure.Row

// BenchmarkMarket measures guests that one installation rents from another. The guests are local processes.
func BenchmarkMarket(b *testing.B) {
	offer := &hosting.ComputeOfferSpec{Provider: local.Name, Images: []hosting.OfferedImage{{Name: "host"}}, GuestsPerRequester: new(int32(2 * manyGuests))}
	dir := localGuestsDir(b)
	two := startTwoInstallations(b, offer, func(tenant string) []string { return []string{"--local-guests-dir", dir, "--local-guests-for", tenant} })
	row := func(r measure.Row) {
		marketRows = append(marketRows, r)
		r.Log(b)
	}
	// Rent one guest before measuring. With its first guest, the requester also publishes its
	// executor claim and its heartbeat, which would distort a sample.
	require.NoError(b, errors.Join(two.requester.requestShell(b.Context(), "first"), two.requester.remove(b.Context(), "first")))
	floor := newFloor(b, two)

	var all calls
	var traces []string
	times := measure.Turns(b, 0, singleGuests, whenIdle(func(ctx context.Context, i int) (time.Duration, error) {
		two.link.take()
		begin, name := time.Now(), fmt.Sprintf("one-%d", i)
		if err := two.requester.requestShell(ctx, name); err != nil {
			return 0, err
		}
		took, log := time.Since(begin), two.link.take()
		traces = append(traces, fmt.Sprintf("%s: %s", measure.Round(took), log.trace()))
		err := two.finish(ctx, name)
		all = append(append(all, log...), two.link.take()...)
		return took, err
	}), whenIdle(measure.Timed(floor.replay)))
	floor.unsubscribe()
	if testing.Verbose() {
		b.Log(len(traces), "traces, as start+duration in milliseconds:")
		for _, trace := range traces {
			b.Log(trace)
		}
	}
	row(measure.Row{
		What: "Request to shell, with idle PDSes", Ours: times[0].String(), Theirs: "the floor: " + times[1].String(),
		Ratio: times[0].Median().Seconds() / times[1].Median().Seconds(), Goal: "≤ 1.25",
		Where: "the protocol's calls, the status writes between them, and the wait for the PDS to announce the rfp",
	})
	for _, r := range costRows("", all, singleGuests) {
		row(r)
	}

	for _, r := range undeleteRows(b, two, times[0].Median()) {
		row(r)
	}

	two.link.take()
	begin, cpu := time.Now(), two.cpu(b)
	require.NoError(b, each(manyGuests, func(name string) error { return two.requester.requestShell(b.Context(), name) }))
	took := time.Since(begin)
	require.NoError(b, each(manyGuests, func(name string) error { return two.finish(b.Context(), name) }))
	row(measure.Row{
		What: fmt.Sprintf("%d Infras created at once, until the last shell; any failed request fails the benchmark", manyGuests),
		Ours: measure.Round(took).String(), Theirs: "one: " + times[0].String(), Ratio: took.Seconds() / times[0].Median().Seconds(), Goal: "—",
	})
	row(measure.Row{What: "CPU time of both installations per guest in that burst, until its deletion", Ours: measure.Round((two.cpu(b) - cpu) / manyGuests).String(), Theirs: "—", Goal: "—"})
	for _, r := range costRows(" in that burst", two.link.take(), manyGuests) {
		row(r)
	}
}

// whenIdle delays a side until both firehoses are idle. Each sample adds a different delay, so that the samples
// start at evenly spaced points of idlePeriod.
func whenIdle(side measure.Side) measure.Side {
	return func(ctx context.Context, i int) (time.Duration, error) {
		time.Sleep(2*idlePeriod + time.Duration(i)*idlePeriod/singleGuests)
		return side(ctx, i)
	}
}

// finish waits until an Infra's status is published, deletes the Infra, and waits for late events.
func (two *twoInstallations) finish(ctx context.Context, name string) error {
	if err := two.requester.held(ctx, name, 1); err != nil {
		return err
	}
	time.Sleep(4 * idlePeriod) // the controllers' proofs of other accounts' records expire
	defer time.Sleep(2 * idlePeriod)
	return two.requester.remove(ctx, name)
}

// each calls the given function concurrently with n different names.
func each(n int, do func(name string) error) error {
	var g errgroup.Group
	for i := range n {
		g.Go(func() error { return do(fmt.Sprintf("many-%d", i)) })
	}
	return g.Wait()
}

// costRows reports what the guests cost at the PDSes.
func costRows(when string, log calls, guests int) []measure.Row {
	row := func(what string, total, budget int) measure.Row {
		per := float64(total) / float64(guests)
		return measure.Row{
			What: what + " per guest" + when, Ours: fmt.Sprintf("%.1f", per), Theirs: fmt.Sprint("the budget: ", budget),
			Ratio: per / float64(budget), Goal: "≤ 1", Where: log.toPDS().summary(guests),
		}
	}
	return []measure.Row{row("Write points", log.points(), pointsPerGuest), row("PDS requests", len(log.toPDS()), requestsPerGuest)}
}

// The type named "floor" is the baseline. It does only the minimum work that a guest requires. It
// uses the second account of each PDS, because no controller reads those accounts.
type floor struct {
	requester, host *testpds.Client
	// servers maps each account's client to its PDS.
	servers map[*testpds.Client]*testpds.Server
	// records contains a real record of each collection.
	records  map[string]map[string]any
	provider *supervisor.Provider
	// announced waits for an event of the requester's PDS that contains a text.
	announced   func(text string) time.Time
	unsubscribe func()
}

func newFloor(b *testing.B, two *twoInstallations) *floor {
	b.Helper()
	ours, theirs := two.requester.pds, two.host.pds
	f := &floor{requester: ours.Clients()["carol"], host: theirs.Clients()["dave"], provider: startProvider(b)}
	f.servers = map[*testpds.Client]*testpds.Server{f.requester: ours, f.host: theirs}
	f.records = map[string]map[string]any{lexicons.Infra: record("floor")}
	for name, from := range map[string]*testpds.Server{lexicons.MarketRFP: ours, lexicons.MarketAward: ours, lexicons.MarketBid: theirs, lexicons.MarketReceipt: theirs} {
		var page struct{ Records []testpds.Record }
		query := url.Values{"repo": {from.Accounts[0].DID}, "collection": {name}}
		body, err := testhttp.GetOK(b.Context(), http.DefaultClient, from.URL+"/xrpc/com.atproto.repo.listRecords?"+query.Encode())
		require.NoError(b, errors.Join(err, json.Unmarshal(body, &page)))
		require.NotEmpty(b, page.Records, name)
		f.records[name] = page.Records[0].Value
	}
	f.announced, f.unsubscribe = two.requester.subscribe(b)
	f.requester.Put(b, lexicons.MarketExecutor, "self", map[string]any{"$type": lexicons.MarketExecutor})
	require.NoError(b, f.replay(b.Context(), singleGuests)) // opens the sessions
	return f
}

// replay makes the PDS calls that docs/reference/market.md describes, one after another. It also starts a
// guest and logs in once. It waits for the event of the rfp, because a bidder cannot poll for a record that it does not expect.
func (f *floor) replay(ctx context.Context, i int) error {
	rkey := strconv.Itoa(i)
	put := func(c *testpds.Client, name, state string) func() error {
		return func() error {
			f.records[name]["note"] = state // the PDS does not commit an unchanged record
			return c.Procedure(ctx, "com.atproto.repo.putRecord", map[string]any{"repo": c.DID, "collection": name, "rkey": rkey, "record": f.records[name]}, nil)
		}
	}
	get := func(server, path string) func() error {
		return func() error {
			_, err := testhttp.GetOK(ctx, http.DefaultClient, server+path)
			return err
		}
	}
	prove := func(c *testpds.Client, name string) func() error {
		return get(f.servers[c].URL, "/xrpc/com.atproto.sync.getRecord?"+url.Values{"did": {c.DID}, "collection": {name}, "rkey": {rkey}}.Encode())
	}
	ours := f.servers[f.requester]
	checkClaim := get(ours.URL, "/xrpc/com.atproto.repo.getRecord?"+url.Values{"repo": {f.requester.DID}, "collection": {lexicons.MarketExecutor}, "rkey": {"self"}}.Encode())
	note := "the rfp of floor " + rkey
	awaitRFP := func() error {
		if f.announced(note).IsZero() {
			return errors.New("the firehose has ended")
		}
		return nil
	}
	key, err := newKey()
	if err != nil {
		return err
	}
	var guest *provider.Guest
	for _, step := range []func() error{
		put(f.requester, lexicons.Infra, ""), checkClaim,
		put(f.requester, lexicons.MarketRFP, note), awaitRFP, prove(f.requester, lexicons.MarketRFP),
		put(f.host, lexicons.MarketBid, ""), prove(f.host, lexicons.MarketBid), checkClaim,
		put(f.requester, lexicons.MarketAward, ""), prove(f.requester, lexicons.MarketAward),
		put(f.host, lexicons.MarketReceipt, "claimed"), get(ours.PLCURL, "/"+f.requester.DID), prove(f.requester, lexicons.MarketAward),
		func() (err error) {
			guest, err = runGuest(ctx, f.provider, i, string(ssh.MarshalAuthorizedKey(key.PublicKey())))
			return err
		},
		put(f.host, lexicons.MarketReceipt, "held"), prove(f.host, lexicons.MarketReceipt),
	} {
		if err := step(); err != nil {
			return err
		}
	}
	at := guest.Endpoints[0]
	return runCommand(ctx, client.Config{Endpoint: net.JoinHostPort(at.Address, strconv.Itoa(int(at.Port))), HostKeys: guest.SSHHostKeys, Signer: key})
}

func marketSection() *measure.Section {
	return &measure.Section{
		Title: measure.Market,
		Intro: fmt.Sprintf("Measured on %s:\na requester and a host, each with its own API server, controller and reference PDS with rate limits. Every request to a PDS or\n"+
			"to the did:plc directory is delayed by %s. Guests are local processes. The *floor* is the protocol's 14 necessary calls replayed in sequence,\n"+
			"plus the PDS's delay in announcing the rfp, the provider's start and one login. Points and requests count both sides, from creation to deletion.", machine, linkDelay),
		Rows: marketRows,
	}
}
