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

// errCut simulates a lost connection to the cluster.
var errCut = errors.New("cut")

// interceptedConnection is a transport that counts requests. It runs its hook once, after the
// configured number of requests has been sent.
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

// interceptRequest makes a provider run a hook after it has sent the given number of requests to the
// cluster.
func interceptRequest(at int, do func() error) func(*rest.Config) {
	return func(c *rest.Config) {
		l := &interceptedConnection{at: at, do: do}
		c.Wrap(func(next http.RoundTripper) http.RoundTripper {
			l.RoundTripper = next
			return l
		})
	}
}

// large returns a deployment whose guests are too large for any node, so tests need not wait for
// them to start.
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

// inventory returns the objects of a deployment's guests, identified by kind, name and UID.
func (w *world) inventory(p *Provider, r provider.Ref) map[string]bool {
	w.Helper()
	s, err := p.listObjects(w.Context(), &ledger{Ledger: provider.Ledger{Ref: r}})
	if err != nil {
		w.Fatal(err)
	}
	out := map[string]bool{}
	for _, got := range s.all {
		out[fmt.Sprint(got.kind.Resource, " ", got.GetName(), " ", got.GetUID(), " ", got.GetDeletionTimestamp())] = true
	}
	return out
}

// checkConfigMaps checks the number of the deployment's ConfigMaps. It always expects the anchor
// ConfigMap. If the deployment has guests, it also expects one root ConfigMap.
func (w *world) checkConfigMaps(r provider.Ref, guests bool) error {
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

// waitForGC waits until the garbage collector has processed all objects that exist when waitForGC
// is called.
func (w *world) waitForGC() {
	w.Helper()
	yes, api := true, w.cluster.CoreV1().ConfigMaps(w.namespace)
	made, err := api.Create(w.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "orphan-", OwnerReferences: []metav1.OwnerReference{
		{APIVersion: "v1", Kind: "ConfigMap", Name: "nobody", UID: "00000000-0000-0000-0000-000000000000", Controller: &yes},
	}}}, metav1.CreateOptions{})
	if err != nil {
		w.Fatal(err)
	}
	testwait.Until(w, "the garbage collector to delete an orphan", func() error {
		if _, err := api.Get(w.Context(), made.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("ConfigMap %s still exists, want NotFound: %w", made.Name, err)
		}
		return nil
	})
}

// fencingCase is a pair of provider calls. The stale call is paused while the newer call runs.
type fencingCase struct {
	before       int32 // the number of guests that already exist
	crash        bool  // whether the previous call was interrupted
	stale, newer fencingCall
	requests     int // the minimum number of requests of the stale call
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

// pause blocks the stale call before its nth request, runs the newer call, and then resumes the
// stale call. It returns the objects that existed after the newer call. It returns nil if the stale
// call makes fewer than n requests.
func (c *fencingCase) pause(w *world, r provider.Ref, n int) map[string]bool {
	w.Helper()
	if c.before > 0 {
		if err := applies(c.before)(w, w.provider(), r, 1); err != nil {
			w.Fatal(err)
		}
	}
	if c.crash {
		if err := applies(c.before+1)(w, w.provider(interceptRequest(8, func() error { return errCut })), r, 2); !errors.Is(err, errCut) {
			w.Fatalf("the interrupted Apply returned %v, want errCut", err)
		}
	}
	paused, resume, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	stale := w.provider(interceptRequest(n, func() error {
		close(paused)
		<-resume
		return nil
	}))
	go func() { ended <- c.stale(w, stale, r, 3) }()
	select {
	case <-paused:
	case err := <-ended:
		if err != nil || n < c.requests {
			w.Errorf("the call returned %v after %d requests, want no error and at least %d requests", err, n, c.requests)
		}
		return nil
	}
	next := w.provider()
	err := c.newer(w, next, r, 4)
	objects := w.inventory(next, r)
	close(resume)
	if late := <-ended; err != nil || !errors.Is(late, provider.ErrStaleToken) {
		w.Errorf("paused before request %d: the stale call returned %v and the newer call returned %v, want ErrStaleToken and nil", n, late, err)
	}
	return objects
}

// The test pauses a controller before one of its requests, and repeats this for every request.
// During the pause, another controller takes over and makes a different change. When the first
// controller resumes, it must not change anything.
func TestPausedControllerChangesNothingAfterTakeover(t *testing.T) {
	t.Parallel()
	shared := newWorld(t)
	for name, c := range map[string]fencingCase{
		"creates guests that were deleted": {stale: applies(2), newer: deletes, requests: 15},
		"adds a guest that is not wanted":  {before: 1, stale: applies(2), newer: applies(1), requests: 10},
		"removes a guest that is wanted":   {before: 2, stale: applies(1), newer: applies(2), requests: 10},
		"takes over after a crash":         {before: 1, crash: true, stale: applies(1), newer: applies(2), requests: 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &world{TB: t, config: shared.config, cluster: shared.cluster, namespace: shared.namespace}
			ref := func(n int) provider.Ref { return large(fmt.Sprint(strings.ReplaceAll(name[:8], " ", "-"), n), 1).Ref }
			var want []map[string]bool
			for {
				objects := c.pause(w, ref(len(want)), len(want))
				if objects == nil {
					break
				}
				want = append(want, objects)
			}
			w.waitForGC()
			for n := range want {
				testwait.Until(t, fmt.Sprint("paused before request ", n), func() error {
					if got := w.inventory(w.provider(), ref(n)); !reflect.DeepEqual(got, want[n]) {
						return fmt.Errorf("the objects are %v, want %v", got, want[n])
					}
					return w.checkConfigMaps(ref(n), len(want[n]) > 0)
				})
			}
		})
	}
}
