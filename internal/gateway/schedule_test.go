package gateway

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var holdSeeds = flag.Uint64("hold.seeds", 4, "the number of schedules that TestHoldInRandomSchedules runs")

// schedule sends requests over both protocols. Each has its own path, under which the service counts it.
type schedule struct {
	*world
	service   *restartable
	random    *rand.Rand
	protocols []*http.Transport
	sent      atomic.Int32
	visitors  sync.WaitGroup
	guest     string
}

// Each seed gives a sequence of restarts and moves, with visitors before, during and after them. Meanwhile, another
// visitor keeps requesting paths that hang or drop. No other request may fail.
func TestHoldInRandomSchedules(t *testing.T) {
	for seed := range *holdSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, visitor := startPublic(t, func(g *Gateway) { g.holdTimeout, g.drainTimeout, g.quietTime = time.Hour, time.Hour, quietTime })
			s := &schedule{random: rand.New(rand.NewPCG(seed, 0)), guest: "web"}
			s.world, s.service = withRestartable(w)
			s.service.picky.Store(seed%2 == 1)
			for _, http2 := range []bool{false, true} {
				s.protocols = append(s.protocols, &http.Transport{TLSClientConfig: visitor.Clone(), ForceAttemptHTTP2: http2, DisableKeepAlives: !http2})
				t.Cleanup(s.protocols[len(s.protocols)-1].CloseIdleConnections)
			}
			ctx, stop := context.WithCancel(t.Context())
			var disturbing sync.WaitGroup
			defer disturbing.Wait()
			defer stop()
			disturbing.Go(func() { s.disturb(ctx, rand.New(rand.NewPCG(seed, 1))) })
			for range 8 {
				steps := []func(){s.burst, s.restart, s.move}
				steps[s.random.IntN(len(steps))]()
				s.burst()
				s.visitors.Wait() // A write that is in flight when its service ends must fail.
			}
			for request, count := range s.service.arrived.Range {
				if limit, limited := map[string]int32{"GET": 2, "POST": 1, "DELETE": 1}[strings.Fields(request.(string))[0]]; limited {
					assert.LessOrEqual(t, count.(*atomic.Int32).Load(), limit, request)
				}
			}
		})
	}
}

// request returns a function that sends a random request below a directory, and checks its answer.
func (s *schedule) request(r *rand.Rand, dir string) func(context.Context) error {
	method, via := []string{"GET", "POST", "DELETE"}[r.IntN(3)], s.protocols[r.IntN(2)]
	path, body := fmt.Sprint(dir, s.sent.Add(1)), ""
	if method == http.MethodPost {
		body = strings.Repeat(path, r.IntN(5000))
	}
	return func(ctx context.Context) error {
		request := httptest.NewRequestWithContext(ctx, method, "https://"+s.gateway.public.Secure.Addr().String()+path, strings.NewReader(body))
		if request.Host = host; body == "" {
			request.Body = http.NoBody
		}
		request.Header.Set(proxy.TokenHeader, token)
		response, err := via.RoundTrip(request)
		if err != nil {
			return err
		}
		echo, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK || string(echo) != body || (response.ProtoMajor == 2) != via.ForceAttemptHTTP2 {
			err = fmt.Errorf("%s %s: got %s %s with %d of %d bytes", method, path, response.Proto, response.Status, len(echo), len(body))
		}
		return errors.Join(err, response.Body.Close())
	}
}

func (s *schedule) disturb(ctx context.Context, r *rand.Rand) {
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		if s.request(r, []string{"/crash/", "/crash/", "/hang/"}[r.IntN(3)])(limited) == nil {
			s.Error("a path that hangs or drops has answered")
		}
		cancel()
	}
}

func (s *schedule) burst() {
	for range 1 + s.random.IntN(10) {
		send := s.request(s.random, "/open/")
		s.visitors.Go(func() {
			ctx, cancel := context.WithTimeout(s.Context(), testwait.Timeout)
			defer cancel()
			assert.NoError(s, send(ctx))
		})
	}
}

func (s *schedule) pause() { time.Sleep(time.Duration(s.random.Int64N(int64(firstTrial * 3 / 2)))) }

// restart ends the service's process, so that its port refuses connections.
func (s *schedule) restart() {
	require.NoError(s, s.service.Config.Close())
	require.NoError(s, testport.Await(s.service.Listener.Addr().String()))
	time.Sleep(2 * firstTrial) // No connection for writes is left.
	s.burst()
	s.pause()
	s.service.listen(s.T, s.service.Listener.Addr().String())
}

// move replaces the guest. The new one accepts and loses requests until its service is up.
func (s *schedule) move() {
	next := s.guest + "x"
	s.contract(next)
	s.editGuest(next, func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataStandby })
	s.editInfra(func(i *v1alpha1.Infra) { i.Status.Requests, i.Status.Replacements = entry(s.guest), entry(next) })
	s.editGuest(s.guest, func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataFenced })
	s.eventually(func(c *assert.CollectT) {
		d, _, _ := s.gateway.routes.find(host)
		assert.Equal(c, entry(next), d.Status.Replacements)
		assert.Nil(c, s.gateway.routes.guestFor(host))
	})
	s.service.down.Store(true)
	s.burst()
	s.editGuest(next, func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataActive })
	s.burst()
	s.pause()
	s.service.down.Store(false)
	s.guest = next
}
