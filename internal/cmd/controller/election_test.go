package controller

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	core "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
)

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
	err := lead(ctx, cluster, &NewOptions().Election, func(running context.Context) error {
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

// unreliableCluster returns a cluster whose Leases are unavailable while the flag is set.
func unreliableCluster() (*fake.Clientset, *atomic.Bool) {
	cluster, unavailable := fake.NewClientset(), &atomic.Bool{}
	cluster.PrependReactor("*", "leases", func(core.Action) (bool, runtime.Object, error) {
		return unavailable.Load(), nil, errors.New("away")
	})
	return cluster, unavailable
}

// slowInformers stops as slowly as an informer whose connections are refused.
type slowInformers struct{}

func (slowInformers) StartWithContext(context.Context) {}
func (slowInformers) Shutdown()                        { time.Sleep(time.Minute) }

// The lease cannot be renewed for five minutes of simulated time. A running reconcile must be canceled
// before the lease expires, and the controllers must start again after the outage.
func TestReplicaLeadsAgainAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, unavailable := unreliableCluster()
		c := &NewOptions().Election
		var reconciling atomic.Int32
		var replica sync.WaitGroup
		t.Cleanup(replica.Wait)
		replica.Go(func() {
			assert.NoError(t, lead(t.Context(), cluster, c, func(ctx context.Context) error {
				runner := framework.NewRunner[backup.Key]("", 1, clock.RealClock{})
				runner.Queue.Add(backup.Key{})
				return runner.Run(ctx, &framework.Loop[backup.Key]{
					Factories: []framework.InformerFactory{slowInformers{}},
					Reconcile: func(ctx context.Context, _ backup.Key) (time.Time, error) {
						reconciling.Add(1)
						defer reconciling.Add(-1)
						<-ctx.Done()
						return time.Time{}, nil
					},
				})
			}))
		})
		synctest.Wait()
		assert.EqualValues(t, 1, reconciling.Load(), "before the outage")
		unavailable.Store(true)
		time.Sleep(c.LeaseDuration.Duration - time.Second)
		assert.Zero(t, reconciling.Load(), "before the lease expires")
		time.Sleep(5 * time.Minute)
		assert.Zero(t, reconciling.Load(), "during the outage")
		unavailable.Store(false)
		time.Sleep(c.LeaseDuration.Duration)
		assert.EqualValues(t, 1, reconciling.Load(), "after the outage")
	})
}

func TestReplicaExitsIfItsControllersDoNotStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, unavailable := unreliableCluster()
		err := lead(t.Context(), cluster, &NewOptions().Election, func(context.Context) error {
			unavailable.Store(true)
			<-t.Context().Done()
			return nil
		})
		assert.ErrorIs(t, err, errStuck)
	})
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
	if err := lead(ctx, cluster, &NewOptions().Election, func(context.Context) error {
		t.Error("the controllers ran without the lease")
		return nil
	}); err != nil {
		t.Error(err)
	}
}

func TestHealth(t *testing.T) {
	seen := make(chan struct{})
	h := &health{}
	code := func() int {
		w := httptest.NewRecorder()
		check(h.Ready).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", http.NoBody))
		return w.Code
	}
	if c := code(); c != http.StatusOK {
		t.Errorf("on standby: status = %d, want 200", c)
	}
	var ready <-chan struct{} = seen
	h.controllers.Store(&ready)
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
		`--gateway-cookie-domains "eu"`: func(o *Options) { o.Gateway.CookieDomains = []string{"eu"} },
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
