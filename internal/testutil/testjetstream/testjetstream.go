// Package testjetstream provides a stand-in for a Jetstream that relays the commits of test PDSes.
package testjetstream

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Stranger is a new account on another PDS.
const Stranger = "did:plc:strangerstrangerstranger"

// Handler returns a Jetstream that follows the PDSes until the test ends. It supports the parameters wantedDids and
// wantedCollections, and has no history. Unless wantedDids excludes Stranger, each connection receives that account's creation.
func Handler(t testing.TB, pdsURLs ...string) http.Handler {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	j := &jetstream{ctx: t.Context()}
	for _, url := range pdsURLs {
		f, err := events.NewFirehose(events.FirehoseOptions{Stream: events.Stream{URL: url, Dialer: pdsnet.NewDialer(true)}})
		if err != nil {
			t.Fatal(err)
		}
		j.firehoses = append(j.firehoses, f)
		running.Go(func() { _ = f.Run(j.ctx) }) // it returns only nil
		testwait.Until(t, "the Jetstream to connect to "+url, func() error {
			if !f.Connected() {
				return errors.New("not connected")
			}
			return nil
		})
	}
	return j
}

type jetstream struct {
	ctx       context.Context
	firehoses []*events.Firehose
}

// ServeHTTP implements http.Handler.
func (j *jetstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query, messages := r.URL.Query(), make(chan any, 1000)
	relay := func(e events.Event) {
		for _, op := range e.Ops {
			if slices.Contains(query["wantedCollections"], op.Collection) && len(messages) < cap(messages)/2 {
				messages <- map[string]any{"did": e.DID, "time_us": time.Now().UnixMicro(), "kind": "commit", "commit": map[string]string{
					"rev": e.Rev, "operation": op.Action, "collection": op.Collection, "rkey": op.RKey, "cid": op.CID,
				}}
			}
		}
	}
	if len(query["wantedDids"]) == 0 {
		messages <- map[string]any{"did": Stranger, "time_us": time.Now().UnixMicro(), "kind": "account", "account": map[string]bool{"active": true}}
	}
	var cancels []func()
	for _, f := range j.firehoses {
		for _, did := range query["wantedDids"] {
			cancels = append(cancels, f.Subscribe(did, relay))
		}
	}
	defer func() {
		for _, cancel := range cancels {
			cancel()
		}
	}()
	conn, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
	if err != nil {
		return // Upgrade has responded
	}
	defer conn.Close() //nolint:errcheck // nothing is left to send
	ctx, cancel := context.WithCancel(j.ctx)
	defer cancel()
	go func() {
		defer cancel()
		_, _, _ = conn.ReadMessage() // it answers pings until the connection closes
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-messages:
			if conn.WriteJSON(m) != nil {
				return
			}
		}
	}
}
