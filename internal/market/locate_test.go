package market_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/lexicons"
)

// hangs is the status of a directory that never responds.
const hangs = -1

// directoryWorld is a Network whose directory can fail, and can name another PDS for alice.
type directoryWorld struct {
	*market.Network
	alice *testpds.Client
	pds   *testpds.Server
	clock *testingclock.FakeClock
	// status is the directory's HTTP status, or zero while it works.
	status, lookups atomic.Int32
	movedTo         atomic.Pointer[string]
}

var heartbeat = atproto.Key{Collection: lexicons.MarketRequester, RKey: "holder"}

func newDirectoryWorld(t *testing.T) *directoryWorld {
	t.Helper()
	w := &directoryWorld{pds: testpds.StartDev(t, testpds.Options{}), clock: testingclock.NewFakeClock(time.Now())}
	w.alice = w.pds.Clients()["alice"]
	w.alice.Put(t, heartbeat.Collection, heartbeat.RKey, map[string]any{})
	w.movedTo.Store(&w.pds.URL)
	directory := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.lookups.Add(1)
		switch status := int(w.status.Load()); status {
		case 0:
			fmt.Fprintf(out, `{"id": %q, "service": [{"id": "#atproto_pds", "type": "AtprotoPersonalDataServer", "serviceEndpoint": %q}]}`, w.alice.DID, *w.movedTo.Load())
		case hangs:
			<-r.Context().Done()
		default:
			out.WriteHeader(status)
		}
	}))
	t.Cleanup(directory.Close)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	w.Network = market.NewNetwork(market.NetworkConfig{
		Identities: &atproto.DIDResolver{PLCURL: directory.URL, HTTP: http.DefaultClient},
		Keys:       atproto.NewKeys(&atproto.DIDResolver{PLCURL: w.pds.PLCURL, HTTP: http.DefaultClient}, nil),
		HTTP:       http.DefaultClient, Dialer: pdsnet.NewDialer(true), Clock: w.clock,
	})
	return w
}

// readAfter advances the clock, and makes an ordinary read.
func (w *directoryWorld) readAfter(t *testing.T, d time.Duration) error {
	t.Helper()
	w.clock.Step(d)
	_, err := w.Read(t.Context(), w.alice.DID, heartbeat)
	return err
}

func TestOrdinaryReadsSurviveTheDirectory(t *testing.T) {
	for name, status := range map[string]int32{"503": http.StatusServiceUnavailable, "429": http.StatusTooManyRequests, "no response": hangs} {
		t.Run(name, func(t *testing.T) {
			w := newDirectoryWorld(t)
			require.NoError(t, w.readAfter(t, 0))
			w.status.Store(status)
			require.NoError(t, w.readAfter(t, 30*24*time.Hour))
			before := w.lookups.Load()
			require.NoError(t, w.readAfter(t, 10*time.Second))
			require.Equal(t, before, w.lookups.Load(), "the next read must not wait for the directory")
		})
	}
}

func TestFreshReadNeedsTheDirectory(t *testing.T) {
	w := newDirectoryWorld(t)
	require.NoError(t, w.readAfter(t, 0))
	w.status.Store(http.StatusServiceUnavailable)
	_, err := w.ReadFresh(t.Context(), w.alice.DID, heartbeat)
	require.ErrorIs(t, err, atproto.ErrDirectoryUnavailable)
	require.NoError(t, w.readAfter(t, time.Hour))
}

func TestDirectoryOutageIsReportedAlthoughReadsWork(t *testing.T) {
	w := newDirectoryWorld(t)
	var announced, connected atomic.Bool
	var following sync.WaitGroup
	t.Cleanup(w.Wait)
	t.Cleanup(following.Wait)
	following.Go(func() {
		w.Follow(t.Context(), w.alice.DID, func(atproto.Key) {
			connected.Store(true)
			announced.Store(w.DirectoryDown(w.alice.DID))
		})
	})
	require.Eventually(t, connected.Load, time.Minute, time.Millisecond)
	for _, status := range []int32{http.StatusServiceUnavailable, 0} {
		w.status.Store(status)
		require.Eventually(t, func() bool {
			w.clock.Step(10 * time.Second)
			return announced.Load() == (status != 0)
		}, time.Minute, time.Millisecond)
	}
}

func TestTombstoneEndsTheUseOfTheLastDocument(t *testing.T) {
	w := newDirectoryWorld(t)
	require.NoError(t, w.readAfter(t, 0))
	w.status.Store(http.StatusGone)
	require.ErrorIs(t, w.readAfter(t, time.Hour), atproto.ErrRepoNotFound)
	w.status.Store(http.StatusServiceUnavailable)
	require.ErrorIs(t, w.readAfter(t, time.Hour), atproto.ErrDirectoryUnavailable)
}

func TestAccountThatWasInactiveKeepsItsLastDocument(t *testing.T) {
	w := newDirectoryWorld(t)
	require.NoError(t, w.readAfter(t, 0))
	w.status.Store(http.StatusServiceUnavailable)
	require.NoError(t, w.alice.Procedure(t.Context(), "com.atproto.server.deactivateAccount", map[string]any{}, nil))
	require.ErrorIs(t, w.readAfter(t, time.Hour), atproto.ErrRepoInactive)
	require.NoError(t, w.alice.Procedure(t.Context(), "com.atproto.server.activateAccount", nil, nil))
	require.NoError(t, w.readAfter(t, time.Hour))
}

func TestFollowNoticesASilentMove(t *testing.T) {
	w := newDirectoryWorld(t)
	target, err := url.Parse(w.pds.URL)
	require.NoError(t, err)
	var followedThere atomic.Bool
	newPDS := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		followedThere.Store(true)
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(out, r)
	}))
	t.Cleanup(newPDS.Close)
	keys := make(chan atproto.Key, 1000)
	var following sync.WaitGroup
	t.Cleanup(w.Wait)
	t.Cleanup(following.Wait)
	following.Go(func() { w.Follow(t.Context(), w.alice.DID, func(key atproto.Key) { keys <- key }) })
	<-keys

	w.movedTo.Store(&newPDS.URL)
	// The clock stops after ten minutes, so a later check would never run.
	deadline := w.clock.Now().Add(10 * time.Minute)
	require.Eventually(t, func() bool {
		if w.clock.Now().Before(deadline) {
			w.clock.Step(5 * time.Second)
		}
		return followedThere.Load()
	}, time.Minute, 20*time.Millisecond)
}
