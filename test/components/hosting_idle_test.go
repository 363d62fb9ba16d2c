package components

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// dump returns all keys and values in the server's store.
func (w world) dump() []byte {
	w.Helper()
	r, err := w.dev.Store(w).Get(w.Context(), "/registry/", clientv3.WithPrefix())
	if err != nil {
		w.Fatal(err)
	}
	var out bytes.Buffer
	for _, kv := range r.Kvs {
		fmt.Fprintf(&out, "%s %s\n", kv.Key, kv.Value)
	}
	return out.Bytes()
}

// A thousand idle guests cause no writes to the store, even when a new controller reconciles all of
// them.
func TestAThousandIdleGuestsCauseNoWrites(t *testing.T) {
	const deployments, guests = 10, 100
	w := newWorld(t)
	p := &fake.Provider{}
	stop := w.startController("a", p)
	for i := range deployments {
		d := newDeployment(fmt.Sprint("web-", i))
		n := int32(guests)
		d.Spec.Workloads[0].Replicas = &n
		w.create(d)
	}
	versions := func() map[string]string {
		list, err := w.api.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		out := map[string]string{}
		for i := range list.Items {
			out[list.Items[i].Name] = list.Items[i].ResourceVersion
		}
		return out
	}
	for i := range deployments {
		w.phase(fmt.Sprint("web-", i), v1alpha1.DeploymentReady)
	}
	stop()
	before, orders := versions(), len(p.Calls())
	if n := len(p.Guests()); n != deployments*guests {
		t.Fatalf("got %d guests, want %d", n, deployments*guests)
	}

	var mu sync.Mutex
	observed := 0
	w.startController("b", &observeSpy{p, func() {
		mu.Lock()
		observed++
		mu.Unlock()
	}})
	testwait.Until(t, "a reconcile of every deployment", func() error {
		mu.Lock()
		defer mu.Unlock()
		if observed < deployments {
			return fmt.Errorf("%d Observe calls", observed)
		}
		return nil
	})
	for name, version := range versions() {
		if before[name] != version {
			t.Errorf("%s was written", name)
		}
	}
	if len(p.Calls()) != orders {
		t.Errorf("provider calls for idle guests = %v, want none", p.Calls()[orders:])
	}
	if bytes.Contains(w.dump(), []byte("/leases/")) {
		t.Error("the store contains a lease, want none")
	}
}

// observeSpy calls onObserve after each Observe.
type observeSpy struct {
	*fake.Provider
	onObserve func()
}

func (p *observeSpy) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	defer p.onObserve()
	return p.Provider.Observe(ctx, r)
}

// Tenants can read the status, so only the host's log has the text of a provider's error.
func TestFaultProviderErrorsAppearOnlyInTheLog(t *testing.T) {
	const canary = "hunter2-canary"
	var log testbinary.Buffer
	w := newWorld(t)
	w.log = &log
	answers := []error{errors.New(canary), provider.Refuse(provider.CodeNoRoom, errors.New(canary))}
	var mu sync.Mutex
	p := &fake.Provider{Before: func(context.Context, fake.Call) error {
		mu.Lock()
		defer mu.Unlock()
		if len(answers) > 1 {
			defer func() { answers = answers[1:] }()
		}
		return answers[0]
	}}
	seen, err := w.api.Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer seen.Stop()
	w.startController("a", p)
	w.create(newDeployment("web"))
	is := w.until("web", "the refusal", func(d *v1alpha1.ManagedDeployment) bool { return d.Status.DiagnosticCode == provider.CodeNoRoom })
	if is.Status.Phase != v1alpha1.DeploymentFailed {
		t.Errorf("status = %+v, want Failed", is.Status)
	}
	codes := map[string]bool{}
	for e := range seen.ResultChan() {
		d := e.Object.(*v1alpha1.ManagedDeployment)
		codes[d.Status.DiagnosticCode] = true
		if raw, err := json.Marshal(d); err != nil || bytes.Contains(raw, []byte(canary)) {
			t.Errorf("got %s, %v, want an object without the provider's error", raw, err)
		}
		if d.ResourceVersion == is.ResourceVersion {
			break
		}
	}
	if !codes[provider.CodeFailed] {
		t.Errorf("codes = %v, want them to include %s", codes, provider.CodeFailed)
	}
	if bytes.Contains(w.dump(), []byte(canary)) {
		t.Error("the provider's error is in the store")
	}
	if !strings.Contains(log.String(), provider.CodeFailed) || !strings.Contains(log.String(), canary) {
		t.Errorf("the log lacks the code or the error:\n%s", log.String())
	}
}
