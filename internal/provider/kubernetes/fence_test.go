//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// errCut is what a controller hears whose way to the cluster is cut.
var errCut = errors.New("cut")

// interceptedConnection is a controller's way to the cluster. Before a request of a number something is done.
type interceptedConnection struct {
	http.RoundTripper
	requests, at int
	do           func() error
}

func (l *interceptedConnection) RoundTrip(r *http.Request) (*http.Response, error) {
	l.requests++
	if l.requests == l.at+1 {
		if err := l.do(); err != nil {
			return nil, err
		}
	}
	return l.RoundTripper.RoundTrip(r)
}

// through a lane goes all that a provider asks of the cluster.
func through(at int, do func() error) func(*rest.Config) {
	return func(c *rest.Config) {
		l := &interceptedConnection{at: at, do: do}
		c.Wrap(func(next http.RoundTripper) http.RoundTripper {
			l.RoundTripper = next
			return l
		})
	}
}

// large guests find no node: there is nothing to wait for.
func large(identity string, replicas int32) *provider.Deployment {
	spec := &v1alpha1.ManagedDeploymentSpec{Workloads: []v1alpha1.Workload{{Name: "main", Replicas: ptr.To(replicas), CPU: ptr.To(resource.MustParse("1000"))}}}
	return &provider.Deployment{Ref: provider.Ref{Workspace: "default", Name: identity, Tenant: "did:web:a.example.com", Identity: identity}, Generation: 1, Spec: spec}
}

func (w *world) apply(p *Provider, d *provider.Deployment, token int64) error {
	w.Helper()
	plan, err := p.Plan(d)
	if err != nil {
		w.Fatal(err)
	}
	return p.Apply(w.Context(), d, plan, token)
}

// inventory of a deployment: what there is of its guests, by kind, name and uid.
func (w *world) inventory(p *Provider, r provider.Ref) map[string]bool {
	w.Helper()
	s, err := p.see(w.Context(), &ledger{Ledger: provider.Ledger{Ref: r}})
	if err != nil {
		w.Fatal(err)
	}
	out := map[string]bool{}
	for _, is := range s.all {
		out[fmt.Sprint(is.kind.Resource, " ", is.GetName(), " ", is.GetUID(), " ", is.GetDeletionTimestamp())] = true
	}
	return out
}

// tidy is an error where there are other ConfigMaps than the anchor, and a root if there are guests.
func (w *world) tidy(r provider.Ref, guests bool) error {
	list, err := w.cluster.CoreV1().ConfigMaps(w.namespace).List(w.Context(), metav1.ListOptions{LabelSelector: labelDeployment + "=" + anchorName(r)})
	want := 1
	if guests {
		want++
	}
	if err == nil && len(list.Items) != want {
		err = fmt.Errorf("there are %d ConfigMaps, want %d", len(list.Items), want)
	}
	return err
}

// collected waits until the garbage collector has come to what was made before now.
func (w *world) collected() {
	w.Helper()
	yes, api := true, w.cluster.CoreV1().ConfigMaps(w.namespace)
	made, err := api.Create(w.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "stray-", OwnerReferences: []metav1.OwnerReference{
		{APIVersion: "v1", Kind: "ConfigMap", Name: "nobody", UID: "00000000-0000-0000-0000-000000000000", Controller: &yes},
	}}}, metav1.CreateOptions{})
	if err != nil {
		w.Fatal(err)
	}
	testwait.Until(w, "the garbage collector", func() error {
		if _, err := api.Get(w.Context(), made.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("%s is there: %w", made.Name, err)
		}
		return nil
	})
}

// fencingCase is a pair of orders, the first of which is paused.
type fencingCase struct {
	before       int32 // guests that there are
	crash        bool  // the last order has not come to its end
	stale, newer fencingCall
	requests     int // that the first sends at least
}

type fencingCall func(w *world, p *Provider, r provider.Ref, token int64) error

func applies(replicas int32) fencingCall {
	return func(w *world, p *Provider, r provider.Ref, token int64) error {
		return w.apply(p, large(r.Identity, replicas), token)
	}
}

func deletes(w *world, p *Provider, r provider.Ref, token int64) error {
	return p.Delete(w.Context(), r, token)
}

// pause the first order before its request n, until the second one has ended. It returns what
// there is then, or nil: the first has fewer requests.
func (c *fencingCase) pause(w *world, r provider.Ref, n int) map[string]bool {
	w.Helper()
	if c.before > 0 {
		if err := applies(c.before)(w, w.provider(), r, 1); err != nil {
			w.Fatal(err)
		}
	}
	if c.crash {
		if err := applies(c.before+1)(w, w.provider(through(8, func() error { return errCut })), r, 2); !errors.Is(err, errCut) {
			w.Fatalf("an order that was cut off: %v", err)
		}
	}
	paused, goOn, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	stale := w.provider(through(n, func() error {
		close(paused)
		<-goOn
		return nil
	}))
	go func() { ended <- c.stale(w, stale, r, 3) }()
	select {
	case <-paused:
	case err := <-ended:
		if err != nil || n < c.requests {
			w.Errorf("it has ended after %d requests: %v", n, err)
		}
		return nil
	}
	next := w.provider()
	err := c.newer(w, next, r, 4)
	there := w.inventory(next, r)
	close(goOn)
	if late := <-ended; err != nil || !errors.Is(late, provider.ErrStaleToken) {
		w.Errorf("before request %d: %v; the other order: %v", n, late, err)
	}
	return there
}

// A controller is paused before any of its requests, another one takes over and does
// something else, and the first goes on. It changes nothing then.
func TestPausedControllerChangesNothingAfterTakeover(t *testing.T) {
	t.Parallel()
	shared := newWorld(t)
	for name, c := range map[string]fencingCase{
		"makes guests that are deleted":   {stale: applies(2), newer: deletes, requests: 15},
		"makes one that isn't wanted now": {before: 1, stale: applies(2), newer: applies(1), requests: 10},
		"removes one that is wanted now":  {before: 2, stale: applies(1), newer: applies(2), requests: 10},
		"takes over after a crash":        {before: 1, crash: true, stale: applies(1), newer: applies(2), requests: 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &world{TB: t, config: shared.config, cluster: shared.cluster, namespace: shared.namespace}
			ref := func(n int) provider.Ref { return large(fmt.Sprint(strings.ReplaceAll(name[:8], " ", "-"), n), 1).Ref }
			var want []map[string]bool
			for {
				there := c.pause(w, ref(len(want)), len(want))
				if there == nil {
					break
				}
				want = append(want, there)
			}
			w.collected()
			for n := range want {
				testwait.Until(t, fmt.Sprint("paused before request ", n), func() error {
					if is := w.inventory(w.provider(), ref(n)); !reflect.DeepEqual(is, want[n]) {
						return fmt.Errorf("there is %v, want %v", is, want[n])
					}
					return w.tidy(ref(n), len(want[n]) > 0)
				})
			}
		})
	}
}
