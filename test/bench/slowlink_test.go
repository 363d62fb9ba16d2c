package bench

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// linkDelay is added to each request to a PDS or to the did:plc directory.
const linkDelay = 50 * time.Millisecond

// call is a request that passed through a slowLink.
type call struct {
	at   time.Time
	took time.Duration
	// method and collection are stored without their common prefixes. For a request to the did:plc
	// directory, method is "resolve".
	method, collection string
}

// calls is a log of requests.
type calls []call

// points returns the rate limit points that the reference PDS charges for the writes in c. The PDS
// also charges for a write whose swap precondition fails.
func (c calls) points() (n int) {
	for _, one := range c {
		n += map[string]int{"repo.createRecord": 3, "repo.putRecord": 2, "repo.deleteRecord": 1}[one.method]
	}
	return n
}

// toPDS returns the calls without the requests to the did:plc directory.
func (c calls) toPDS() calls {
	return slices.DeleteFunc(slices.Clone(c), func(one call) bool { return one.method == "resolve" })
}

// summary lists the average number of calls per guest, for each method and collection.
func (c calls) summary(guests int) string {
	counts := map[string]int{}
	for _, one := range c {
		counts[strings.TrimSpace(one.method+" "+one.collection)]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%.1f %s", float64(counts[kind])/float64(guests), kind))
	}
	return strings.Join(parts, ", ")
}

// trace lists the start and the duration of each call, in milliseconds.
func (c calls) trace() string {
	var parts []string
	for _, one := range c {
		parts = append(parts, fmt.Sprintf("%d+%d %s %s", one.at.Sub(c[0].at).Milliseconds(), one.took.Milliseconds(), one.method, one.collection))
	}
	return strings.Join(parts, "; ")
}

// slowLink delays and logs the requests to the servers behind it. It does not delay the events of an open stream.
type slowLink struct {
	mu  sync.Mutex // guards log
	log calls
}

// take returns the requests that have completed since take was last called, sorted by start time.
func (l *slowLink) take() calls {
	l.mu.Lock()
	defer l.mu.Unlock()
	log := l.log
	l.log = nil
	slices.SortFunc(log, func(a, b call) int { return a.at.Compare(b.at) })
	return log
}

// startPDS starts a reference PDS, and routes requests for its URLs through the slowLink. If plcURL
// is empty, the PDS gets its own did:plc directory.
func (l *slowLink) startPDS(b *testing.B, plcURL string, accounts ...string) *testpds.Server {
	b.Helper()
	public, servePDS := l.listen(b)
	pds := *testpds.StartReference(b, testpds.Options{Accounts: accounts, RateLimits: true, PLCURL: plcURL, PublicURL: public})
	servePDS(pds.URL)
	if plcURL == "" {
		var serveDirectory func(string)
		plcURL, serveDirectory = l.listen(b)
		serveDirectory(pds.PLCURL)
	}
	pds.URL, pds.PLCURL = public, plcURL
	return &pds
}

// listen returns a new URL and a function that sets the URL's target. Once the target is set,
// requests to the URL are forwarded to it.
func (l *slowLink) listen(b *testing.B) (public string, serve func(target string)) {
	b.Helper()
	listener := listenLocal(b)
	return strings.Replace("http://"+listener.Addr().String(), "127.0.0.1", "localhost", 1), func(target string) {
		to, err := url.Parse(target)
		require.NoError(b, err)
		proxy := httputil.NewSingleHostReverseProxy(to)
		proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
		server := &http.Server{Handler: l.delay(proxy), ReadHeaderTimeout: time.Minute}
		go server.Serve(listener) //nolint:errcheck // it ends with Close
		b.Cleanup(func() { _ = server.Close() })
	}
}

func (l *slowLink) delay(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := describeCall(r)
		time.Sleep(linkDelay)
		if c.method == "sync.subscribeRepos" {
			defer next.ServeHTTP(w, r) // a stream is logged when it opens
		} else {
			next.ServeHTTP(w, r)
		}
		c.took = time.Since(c.at)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.log = append(l.log, c)
	})
}

func describeCall(r *http.Request) call {
	method, xrpc := strings.CutPrefix(r.URL.Path, "/xrpc/com.atproto.")
	if !xrpc {
		return call{at: time.Now(), method: "resolve"}
	}
	body, _ := io.ReadAll(r.Body) // the PDS refuses a truncated body
	r.Body = io.NopCloser(bytes.NewReader(body))
	var in struct{ Collection string }
	_ = json.Unmarshal(body, &in) // a query has no body
	name := cmp.Or(in.Collection, r.URL.Query().Get("collection"))
	return call{at: time.Now(), method: method, collection: name[strings.LastIndexByte(name, '.')+1:]}
}
