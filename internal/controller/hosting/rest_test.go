package hosting_test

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

// dump everything that the server has stored.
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

// A thousand guests at rest cost the store nothing, also while another controller looks at
// them all.
func TestAThousandGuestsAtRestWriteNothing(t *testing.T) {
	const deployments, guests = 10, 100
	w := newWorld(t)
	p := &fake.Provider{}
	stop := w.control("a", p)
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
	before, orders := versions(), len(p.Orders())
	if n := len(p.Guests()); n != deployments*guests {
		t.Fatalf("%d guests", n)
	}

	var mu sync.Mutex
	looked := 0
	w.control("b", &looking{p, func() {
		mu.Lock()
		looked++
		mu.Unlock()
	}})
	testwait.Until(t, "a look at all", func() error {
		mu.Lock()
		defer mu.Unlock()
		if looked < deployments {
			return fmt.Errorf("%d looks", looked)
		}
		return nil
	})
	for name, version := range versions() {
		if before[name] != version {
			t.Errorf("%s was written", name)
		}
	}
	if len(p.Orders()) != orders {
		t.Errorf("orders to guests at rest: %v", p.Orders()[orders:])
	}
	if bytes.Contains(w.dump(), []byte("/leases/")) {
		t.Error("somebody has a lease")
	}
}

// looking counts looks.
type looking struct {
	*fake.Provider
	look func()
}

func (p *looking) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	defer p.look()
	return p.Provider.Observe(ctx, r)
}

// What a provider says in an error stands nowhere but in the controller's detailed log.
func TestFaultProviderErrorsAppearOnlyInTheVerboseLog(t *testing.T) {
	const canary = "hunter2-canary"
	var log testbinary.Buffer
	w := newWorld(t)
	w.log = &log
	answers := []error{errors.New(canary), provider.Refuse(provider.CodeNoRoom, errors.New(canary))}
	var mu sync.Mutex
	p := &fake.Provider{Before: func(context.Context, fake.Order) error {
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
	w.control("a", p)
	w.create(newDeployment("web"))
	is := w.until("web", "the refusal", func(d *v1alpha1.ManagedDeployment) bool { return d.Status.DiagnosticCode == provider.CodeNoRoom })
	if is.Status.Phase != v1alpha1.DeploymentFailed {
		t.Errorf("status %+v", is.Status)
	}
	codes := map[string]bool{}
	for e := range seen.ResultChan() {
		d := e.Object.(*v1alpha1.ManagedDeployment)
		codes[d.Status.DiagnosticCode] = true
		if raw, err := json.Marshal(d); err != nil || bytes.Contains(raw, []byte(canary)) {
			t.Errorf("%s, %v", raw, err)
		}
		if d.ResourceVersion == is.ResourceVersion {
			break
		}
	}
	if !codes[provider.CodeFailed] {
		t.Errorf("codes %v", codes)
	}
	if bytes.Contains(w.dump(), []byte(canary)) || strings.Contains(log.String(), canary) {
		t.Errorf("it is in the store or the log:\n%s", log.String())
	}
	if !strings.Contains(log.String(), provider.CodeFailed) {
		t.Errorf("the log lacks the code:\n%s", log.String())
	}
}
