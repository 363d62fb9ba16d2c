//go:build e2e

package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

const path = "/apis/socialweb.computer/v1alpha1/infras"

// load generates client traffic through the aggregator. It counts failed requests and does not
// retry them.
type load struct {
	client testhttp.Client
	names  []string

	mu       sync.Mutex // guards the fields below
	failures []string
	pds      int // requests that failed because the PDS was slow, which is not the server's fault
	crossed  int // writes that were in flight during a GOAWAY, which kube-apiserver cannot retry
	took     []time.Duration
	expired  map[string]int // the number of 410 errors on watches, by resource
	late     bool           // true if a 410 arrived only after historyTimeout
	ended    int            // the number of times that a watch ended
	seen     map[int]map[string]bool
}

// newLoad creates the given number of Infras and returns a load that uses them.
func newLoad(t *testing.T, objects int) *load {
	t.Helper()
	c := plane.Config()
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	l := &load{client: testhttp.Client{HTTP: client, Server: c.Host}, expired: map[string]int{}, seen: map[int]map[string]bool{}}
	for range objects {
		l.names = append(l.names, plane.Infra(t))
	}
	return l
}

// maxInFlight is the maximum number of concurrent requests. If a slow machine reaches this limit,
// the test skips further requests.
const maxInFlight = 20

// run generates load until ctx is canceled. It sends the given number of requests per
// second, and keeps the given number of watches open. The requests are a mix of reads, label
// changes, and spec changes that reach the PDS. The method returns when all requests have finished.
func (l *load) run(ctx context.Context, rate, watches int) {
	var wg sync.WaitGroup
	tick := time.NewTicker(time.Second / time.Duration(rate))
	defer tick.Stop()
	open := make(chan struct{}, maxInFlight)
	for i := range watches {
		wg.Go(func() { l.watch(ctx, i) })
	}
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			wg.Wait()
			return
		case <-tick.C:
			name := l.names[i%len(l.names)]
			select {
			case open <- struct{}{}:
			default:
				continue
			}
			wg.Go(func() {
				defer func() { <-open }()
				switch {
				case i%25 == 0:
					l.do(ctx, http.MethodPatch, path+"/"+name, fmt.Sprintf(`{"spec":{"description":"%d"}}`, i))
				case i%5 == 0:
					l.do(ctx, http.MethodPatch, path+"/"+name, fmt.Sprintf(`{"metadata":{"labels":{"l":"%d"}}}`, i))
				case i%5 == 1:
					l.do(ctx, http.MethodGet, path+"?resourceVersion=0", "")
				default:
					l.do(ctx, http.MethodGet, path+"/"+name, "")
				}
			})
		}
	}
}

func (l *load) do(ctx context.Context, method, path, body string) {
	begin := time.Now()
	r := testhttp.Request{Method: method, Path: path}
	if body != "" {
		r.Kind, r.Body = "application/merge-patch+json", body
	}
	// Let a started request finish even if the load is stopped.
	a, err := l.client.Do(context.WithoutCancel(ctx), r)
	if a.Status >= http.StatusInternalServerError && tooSlow(string(a.Body)) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pds++
		return
	}
	if body != "" && a.Status == http.StatusServiceUnavailable && strings.Contains(string(a.Body), "Server's graceful shutdown GOAWAY") {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.crossed++
		return
	}
	if err != nil || a.Status != http.StatusOK || !json.Valid(a.Body) {
		l.fail(ctx, fmt.Sprintf("%s: %d %v %.300s", r, a.Status, err, a.Body))
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.took = append(l.took, time.Since(begin))
}

// tooSlow reports whether the PDS caused an error response. That is the case if the PDS was
// unavailable, or if it did not confirm a write in time.
func tooSlow(body string) bool {
	return strings.Contains(body, atproto.ErrUnavailable.Error()) ||
		strings.Contains(body, atproto.ErrUnknownOutcome.Error()) && strings.Contains(body, context.DeadlineExceeded.Error())
}

func (l *load) fail(ctx context.Context, text string) {
	if ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, time.Now().Format("15:04:05.000 ")+text)
}

// report logs the measurements, and fails the test if requests failed.
func (l *load) report(t *testing.T) {
	t.Helper()
	slices.Sort(l.took)
	if len(l.took) == 0 {
		t.Fatal("no request succeeded")
	}
	t.Logf("%d requests, p50 %s, p99 %s, longest %s; %d not answered by the PDS in time; %d crossed a GOAWAY; %d watches ended, 410 errors: %v", len(l.took),
		l.took[len(l.took)/2], l.took[len(l.took)*99/100], l.took[len(l.took)-1], l.pds, l.crossed, l.ended, l.expired)
	total := len(l.failures) + len(l.took) + l.pds + l.crossed
	if l.pds > total/100+1 {
		t.Errorf("%d of %d requests failed because the PDS was unavailable, want about 1%% at most", l.pds, total)
	}
	if len(l.failures) > 0 {
		t.Errorf("%d of %d requests failed:\n%s", len(l.failures), total, strings.Join(l.failures[:min(10, len(l.failures))], "\n"))
	}
}
