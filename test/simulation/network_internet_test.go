package simulation

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
)

const directoryHost = "plc.test"

// directoryState says how the directory answers.
type directoryState string

const (
	directoryWorks directoryState = ""
	directoryFails directoryState = "answers 503"
	directoryHangs directoryState = "does not answer"
)

// internet connects the installations of a chain through the real resolver, PDS client and event
// sources. It must run in a synctest bubble, whose clock it keeps equal to the chain's.
type internet struct {
	chain    *chain
	ctx      context.Context
	listener pipeListener
	// stops contains the functions that wait for the controllers' goroutines after ctx has ended.
	stops []func()
	// queued is signaled when the inbox gets an entry.
	queued chan struct{}

	mu sync.Mutex // guards the fields below
	// inbox contains the keys that the controllers have enqueued, which the scheduler has not seen yet.
	inbox []task
	// homes contains all PDSes by host name. The field current contains those that the directory names, by DID.
	homes, current map[string]*home
	directory      directoryState
	jetstream      *firehose.Log
	// refused contains the DIDs whose firehose is refused, and jetstreamHost if the Jetstream is.
	// The field omitted contains the DIDs that all streams leave out.
	refused, omitted map[string]bool
	// connections contains the functions that close the streams of each host.
	connections map[string][]func()
}

// connect gives a new chain an internet. The returned function stops all of its goroutines.
func (c *chain) connect() (stop func()) {
	time.Sleep(time.Until(c.now))
	ctx, cancel := context.WithCancel(direct)
	n := &internet{
		chain: c, ctx: ctx, listener: pipeListener{make(chan net.Conn), ctx.Done()}, queued: make(chan struct{}, 1),
		homes: map[string]*home{}, current: map[string]*home{}, jetstream: firehose.NewLog(0, 0, nil),
		refused: map[string]bool{}, omitted: map[string]bool{}, connections: map[string][]func(){},
	}
	n.jetstream.Keep(1 << 20)
	c.internet = n
	server := &http.Server{Handler: http.HandlerFunc(n.serveStream), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(n.listener) }() // It returns when ctx ends.
	return func() {
		cancel()
		for _, wait := range n.stops {
			wait()
		}
		c.must(server.Close())
		time.Sleep(time.Minute) // A lookup of a key outlives its caller until it times out.
	}
}

// newAccount creates an account with a did:plc that begins with name.
func (n *internet) newAccount(name string) *pds {
	did := "did:plc:" + name + strings.Repeat("2", 24-len(name))
	n.change(func() { n.newHome(repository.NewSnapshot(did)) })
	return n.chain.newPDS(did)
}

// change calls f while no request is being served.
func (n *internet) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// newNetwork returns the network client of one installation.
func (n *internet) newNetwork() *market.Network {
	client := &http.Client{Transport: n}
	identities := &atproto.DIDResolver{PLCURL: "http://" + directoryHost, HTTP: client}
	network := market.NewNetwork(market.NetworkConfig{
		Identities: identities, Keys: atproto.NewKeys(identities, nil), HTTP: client, Dialer: n, Jetstream: "http://" + jetstreamHost,
	})
	n.stops = append(n.stops, network.Wait)
	return network
}

func (n *internet) connectBidder(h *center) {
	h.bids.Enqueue = func(k bidder.Key) { n.enqueue(h.bidder, k) }
	followers := bidder.Connect(h.bids, n.newNetwork())
	n.stops = append(n.stops, followers.Start(n.ctx))
}

func (n *internet) connectRequester(s *site, r *requester.Reconciler) {
	r.Enqueue = func(k requester.Key) { n.enqueue(s.requester, k) }
	followers := requester.Connect(r, n.newNetwork())
	go followers.Run(n.ctx)
}

// enqueue adds a key to the queue of a process. Unlike process.enqueue, any goroutine may call it.
func (n *internet) enqueue(p *process, key any) {
	n.change(func() { n.inbox = append(n.inbox, task{p, key}) })
	select {
	case n.queued <- struct{}{}:
	default:
	}
}

// RoundTrip implements http.RoundTripper for the directory and the PDSes.
func (n *internet) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	var hangs, gone bool
	n.change(func() {
		switch h := n.homes[r.URL.Host]; {
		case h != nil && h.gone:
			gone = true
		case h != nil:
			h.ServeHTTP(w, r)
		case n.directory == directoryHangs:
			hangs = true
		case n.directory == directoryFails:
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.Contains(r.URL.Path, "/log"):
			w.WriteHeader(http.StatusNotFound) // This directory keeps no former keys.
		default:
			writeJSON(w, http.StatusOK, n.current[strings.TrimPrefix(r.URL.Path, "/")].document())
		}
	})
	switch {
	case gone:
		return nil, errConnectionRefused
	case hangs:
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return w.Result(), nil
}

// live runs all processes for a period. Unlike in chain.settle, every timer fires on time.
func (n *internet) live(period time.Duration) {
	c := n.chain
	end := c.now.Add(period)
	for rounds := 0; !c.now.After(end); rounds++ {
		was := c.now
		if n.catchUp(); c.now.After(was) {
			rounds = 0
		}
		tasks, next := c.runnable()
		switch {
		case rounds > 500:
			c.violate("C5: the controllers do not become idle")
		case len(tasks) > 0:
			choose(c, tasks...).complete()
		case !c.now.Before(end):
			return
		default:
			select {
			case <-n.queued:
			case <-time.After(min(next.Sub(c.now), end.Sub(c.now))):
			}
		}
	}
	n.catchUp()
}

// catchUp waits for the events that are on their way, and passes their keys to the scheduler. It
// also advances whichever clock is behind.
func (n *internet) catchUp() {
	time.Sleep(time.Until(n.chain.now))
	synctest.Wait()
	n.chain.now = time.Now().UTC()
	n.change(func() {
		for _, t := range n.inbox {
			t.enqueue(t.key)
		}
		n.inbox = nil
	})
}
