package api

import (
	"net/http"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
)

// In this test, the PDS is slow to complete a write. Other writes to the same object must wait for
// the slow write, and then succeed.
func TestWritesWaitForOneInFlight(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("a", "before"))
	arrived := make(chan struct{})
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Slow, Delay: time.Second, Times: 1, Before: func() { close(arrived) }}, "com.atproto.repo.putRecord")
	begin, asked := time.Now(), e.proxy.Calls("com.atproto.sync.getRecord")
	var g errgroup.Group
	for i, body := range []string{
		`{"spec":{"description":"after"}}`, `{"metadata":{"labels":{"l":"set"}}}`, `{"metadata":{"annotations":{"a":"set"}}}`,
	} {
		if i == 1 {
			<-arrived
		}
		g.Go(func() error {
			if a := e.do(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: body}); a.status != http.StatusOK {
				t.Errorf("PATCH %s: got %d %s %v, want 200", body, a.status, a.body, a.err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	got := e.infra(t, "a")
	if got.Spec.Description != "after" || got.Labels["l"] != "set" || got.Annotations["a"] != "set" {
		t.Errorf("got %+v, want the changes of all three patches", got)
	}
	// Each of the two waiting writes polls the PDS every 0.7 seconds until the first write
	// finishes.
	if n, took := e.proxy.Calls("com.atproto.sync.getRecord")-asked, time.Since(begin); n > 5+5*int(took/time.Second) {
		t.Errorf("got %d getRecord calls in %v, want at most 5 plus 5 per second", n, took)
	}
}

// In this test, the PDS is slow to create a record. A second create request for the same name must
// wait, and then get AlreadyExists.
func TestCreatesWaitForOneInFlight(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	arrived := make(chan struct{})
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Slow, Delay: time.Second, Times: 1, Before: func() { close(arrived) }}, "com.atproto.repo.putRecord")
	first := make(chan response, 1)
	go func() { first <- e.do(t, request{method: http.MethodPost, path: infras, body: manifest("a", "first")}) }()
	<-arrived
	second := e.do(t, request{method: http.MethodPost, path: infras, body: manifest("a", "second")})
	if a := <-first; a.status != http.StatusCreated {
		t.Errorf("first: got %d %s, want 201", a.status, a.body)
	}
	if second.status != http.StatusConflict || second.failure.Reason != metav1.StatusReasonAlreadyExists {
		t.Errorf("second: got %d %s, want AlreadyExists", second.status, second.body)
	}
	if got := e.infra(t, "a"); got.Spec.Description != "first" {
		t.Errorf("description = %q, want first", got.Spec.Description)
	}
}
