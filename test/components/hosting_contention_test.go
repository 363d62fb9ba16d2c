package components

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// hookedProvider calls beforeApply at the start of every Apply.
type hookedProvider struct {
	provider.Provider
	beforeApply func()
}

func (p hookedProvider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	p.beforeApply()
	return p.Provider.Apply(ctx, d, plan, token)
}

// leaseSpy records the status code of the first lease request.
type leaseSpy struct {
	next   http.RoundTripper
	status *atomic.Int64
}

func (s leaseSpy) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.next.RoundTrip(r)
	if err == nil && strings.HasSuffix(r.URL.Path, "/lease") {
		s.status.CompareAndSwap(0, int64(response.StatusCode))
	}
	return response, err
}

// Two controllers share a host and its ledgers. While the first controller is inside a provider
// call, the second controller cannot get the lease. The second controller therefore does not call
// the provider, and only one guest is created.
func TestFaultSecondControllerWaitsForTheLease(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	paused, resume := context.WithCancel(t.Context())
	defer resume()
	entered := make(chan struct{})
	w.startController("here", hookedProvider{w.local(dir), sync.OnceFunc(func() {
		close(entered)
		<-paused.Done()
	})})
	w.create(newDeployment("web"))
	<-entered

	var status atomic.Int64
	w.transport = func(next http.RoundTripper) http.RoundTripper { return leaseSpy{next, &status} }
	w.startController("here", hookedProvider{w.local(dir), func() {
		if paused.Err() == nil {
			t.Error("the second controller called the provider while the first held the lease")
		}
	}})
	testwait.Until(t, "the second controller's lease request", func() error {
		if status.Load() == 0 {
			return errors.New("no response yet")
		}
		return nil
	})
	if got := status.Load(); got != http.StatusConflict {
		t.Fatalf("the second controller's lease request got status %d, want 409", got)
	}

	resume()
	w.phase("web", v1alpha1.DeploymentReady)
	if found := supervisors(t, dir); len(found) != 1 || len(w.disks(dir)) != 1 {
		t.Errorf("got processes %v and disks %v, want one of each", found, w.disks(dir))
	}
	w.delete("web")
	if found := supervisors(t, dir); len(found)+len(w.disks(dir)) > 0 {
		t.Errorf("the deletion left processes %v and disks %v", found, w.disks(dir))
	}
}
