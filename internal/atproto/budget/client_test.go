package budget_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

const testDID = "did:plc:test"

// The budget's fair queue groups requests into flows, which take turns. This test checks which flow
// each kind of client call joins. Most calls must join the tenant's flow, including automatic calls
// such as logins. Housekeeping calls must join a separate flow.
func TestEachCallIsQueuedInItsTenantsFlow(t *testing.T) {
	t.Parallel()
	b, clk := budget.Emptied(budget.Options{Rate: 0.001, MaxWait: 24 * time.Hour})
	// next advances the clock until the waiting request is sent.
	next := func() {
		budget.Waiting(t, b, clk, 1)
		clk.Step(1001 * time.Second)
		budget.Waiting(t, b, clk, 0)
	}
	cfg := atproto.Config{PDS: logins(t), DID: testDID, HTTP: pdsnet.NewHTTPClient(true), Budget: b, Clock: clk, Tenant: "shop"}
	t.Cleanup(cfg.HTTP.CloseIdleConnections)
	password := func(loggedIn bool) *atproto.PasswordAuth {
		auth, err := atproto.NewPasswordAuth(cfg, atproto.Credentials{Identifier: testDID, Password: "p"})
		if err != nil {
			t.Fatal(err)
		}
		if loggedIn {
			done := make(chan error, 1)
			go func() { done <- auth.Renew(t.Context(), 0) }()
			next()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		return auth
	}
	fresh, toRefresh, toEnd := password(false), password(true), password(true)
	identity, err := atproto.NewPDSIdentity(cfg)
	if err != nil {
		t.Fatal(err)
	}
	latest, err := atproto.LatestCommits(cfg)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Auth = token{}
	c, err := atproto.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	const mine = "tenant shop"
	key := atproto.Key{Collection: "computer.socialweb.infra", RKey: "a"}
	for name, tc := range map[string]struct {
		call         func(context.Context) error
		flow         string
		prerequisite bool
		// detached is true if the call continues after its caller cancels.
		detached bool
	}{
		"getRecord": {call: func(ctx context.Context) error { _, err := c.GetRecord(ctx, key); return err }, flow: mine},
		"proof":     {call: func(ctx context.Context) error { _, _, err := c.ProveRecord(ctx, key); return err }, flow: mine},
		"listRecords": {call: func(ctx context.Context) error {
			_, _, err := c.ListRecords(ctx, key.Collection, "", 1)
			return err
		}, flow: mine},
		"export": {call: func(ctx context.Context) error { _, _, err := c.Export(ctx, nil); return err }, flow: mine},
		"put": {call: func(ctx context.Context) error {
			_, err := c.PutRecord(ctx, key, map[string]any{"$type": key.Collection}, atproto.Swap{})
			return err
		}, flow: mine},
		"delete": {call: func(ctx context.Context) error {
			_, err := c.DeleteRecord(ctx, key, atproto.Swap{Any: true})
			return err
		}, flow: mine},
		"head":     {call: func(ctx context.Context) error { _, err := c.LatestCommit(ctx); return err }, flow: mine, prerequisite: true},
		"session":  {call: c.CheckAuth, flow: mine, prerequisite: true},
		"login":    {call: func(ctx context.Context) error { return fresh.Renew(ctx, 0) }, flow: mine, prerequisite: true, detached: true},
		"refresh":  {call: func(ctx context.Context) error { return toRefresh.Renew(ctx, 1) }, flow: mine, prerequisite: true, detached: true},
		"logout":   {call: toEnd.Logout, flow: mine, prerequisite: true},
		"identity": {call: func(ctx context.Context) error { _, err := identity.Resolve(ctx, testDID); return err }, flow: mine, prerequisite: true},
		"poll":     {call: func(ctx context.Context) error { _, err := latest(ctx, testDID); return err }, prerequisite: true},
		"housekeeping": {call: func(ctx context.Context) error {
			_, err := c.LatestCommit(budget.Housekeeping(ctx))
			return err
		}, prerequisite: true},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- tc.call(ctx) }()
		budget.Waiting(t, b, clk, 1)
		if !b.Waits(tc.flow, tc.prerequisite) {
			t.Errorf("%s is not queued in flow %q with prerequisite=%v", name, tc.flow, tc.prerequisite)
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want context.Canceled", name, err)
		}
		if tc.detached {
			next()
		}
	}
}

// logins starts a fake PDS that supports only createSession.
func logins(t *testing.T) (url string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/com.atproto.server.createSession") {
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		_, _ = io.WriteString(w, `{"did":"`+testDID+`","accessJwt":"a","refreshJwt":"r"}`)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// token is a fake Auth that never sends a request to the PDS.
type token struct{}

func (token) Authorize(context.Context, *http.Request) (uint64, error) { return 1, nil }
func (token) Renew(context.Context, uint64) error                      { return atproto.ErrUnauthorized }
