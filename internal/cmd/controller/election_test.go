package controller

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	core "k8s.io/client-go/testing"
	"k8s.io/component-base/config"
)

func election(renew time.Duration) *config.LeaderElectionConfiguration {
	c := &NewOptions().Election
	c.LeaseDuration.Duration, c.RenewDeadline.Duration, c.RetryPeriod.Duration = 2*renew, renew, renew/10
	return c
}

func lease(t *testing.T, cluster *fake.Clientset) *coordinationv1.Lease {
	t.Helper()
	l, err := cluster.CoordinationV1().Leases(defaultNamespace).Get(t.Context(), programName, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Outside a pod, --kubeconfig is required.
func TestNeedsAKubeconfig(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if err := Run(t.Context(), NewOptions()); err == nil || !strings.Contains(err.Error(), "--kubeconfig is required") {
		t.Errorf("Run = %v, want an error that requires --kubeconfig", err)
	}
}

// The process must hold the leader election Lease while the controllers run, and must release it
// after they have stopped.
func TestLeaseIsReleased(t *testing.T) {
	cluster := fake.NewClientset()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h := newHealth(nil, time.Minute)
	err := lead(ctx, cluster, election(time.Minute), h, func(running context.Context) error {
		cancel()
		<-running.Done()
		if l := lease(t, cluster); l.Spec.HolderIdentity == nil || *l.Spec.HolderIdentity == "" {
			t.Error("the lease was released before the controllers stopped")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if l := lease(t, cluster); *l.Spec.HolderIdentity != "" {
		t.Errorf("the lease is still held by %s, want it released", *l.Spec.HolderIdentity)
	}
}

// If the lease cannot be renewed, lead() stops the controllers and then returns errLost.
func TestLostLease(t *testing.T) {
	cluster := fake.NewClientset()
	var unavailable atomic.Bool
	cluster.PrependReactor("*", "leases", func(core.Action) (bool, runtime.Object, error) {
		return unavailable.Load(), nil, errors.New("away")
	})
	ended := false
	err := lead(t.Context(), cluster, election(500*time.Millisecond), newHealth(nil, time.Minute), func(running context.Context) error {
		unavailable.Store(true)
		<-running.Done()
		ended = true
		return nil
	})
	if !errors.Is(err, errLost) || !ended {
		t.Errorf("error = %v, controllers stopped = %t, want errLost and true", err, ended)
	}
}

// If a replica's context is canceled before the replica becomes the leader, lead() must return no
// error.
func TestNeverElected(t *testing.T) {
	cluster := fake.NewClientset()
	ctx, cancel := context.WithCancel(t.Context())
	cluster.PrependReactor("get", "leases", func(core.Action) (bool, runtime.Object, error) {
		cancel()
		return true, nil, errors.New("away")
	})
	if err := lead(ctx, cluster, election(time.Minute), newHealth(nil, time.Minute), func(context.Context) error {
		t.Error("the controllers ran without the lease")
		return nil
	}); err != nil {
		t.Error(err)
	}
}

func TestHealth(t *testing.T) {
	seen := make(chan struct{})
	h := newHealth(seen, time.Minute)
	code := func() int {
		w := httptest.NewRecorder()
		check(h.Ready).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", http.NoBody))
		return w.Code
	}
	if c := code(); c != http.StatusOK {
		t.Errorf("on standby: status = %d, want 200", c)
	}
	h.leading.Store(true)
	if c := code(); c != http.StatusServiceUnavailable {
		t.Errorf("leading before the caches have synced: status = %d, want 503", c)
	}
	close(seen)
	if c := code(); c != http.StatusOK {
		t.Errorf("leading with synced caches: status = %d, want 200", c)
	}
	end, err := h.serve(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	end()
	if _, err := h.serve(t.Context(), "nowhere:x"); err == nil || !strings.Contains(err.Error(), "--health-address") {
		t.Errorf("invalid address: got %v, want an error that names --health-address", err)
	}
}

func TestValidate(t *testing.T) {
	if err := NewOptions().Validate(); err != nil {
		t.Error(err)
	}
	for want, spoil := range map[string]func(*Options){
		"--concurrent-syncs 0":          func(o *Options) { o.Workers = 0 },
		`--gateway-listen "80"`:         func(o *Options) { o.Gateway.Listen = "80" },
		"--kube-api-qps 0":              func(o *Options) { o.QPS = 0 },
		"--leader-elect-resource-lock":  func(o *Options) { o.Election.ResourceLock = "endpoints" },
		"--leader-elect-resource-name":  func(o *Options) { o.Election.ResourceNamespace = "" },
		"--leader-elect-lease-duration": func(o *Options) { o.Election.LeaseDuration.Duration = time.Second },
	} {
		o := NewOptions()
		spoil(o)
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate = %v, want an error that contains %q", err, want)
		}
		o.Election.LeaderElect = false
		if strings.HasPrefix(want, "--leader") && o.Validate() != nil {
			t.Errorf("%s is validated although leader election is disabled", want)
		}
	}
}
