package kubectlinfra

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// hostWorld is a dev server with real guests. A test can delete its hosting objects from the store
// to simulate data loss.
type hostWorld struct {
	plugin
	t       *testing.T
	options testdev.Options
}

func newHostWorld(t *testing.T) *hostWorld {
	t.Parallel()
	o := testdev.Options{DataDir: t.TempDir(), Controller: true, Guests: testguest.Program(t)}
	return &hostWorld{plugin{testdev.Start(t, o)}, t, o}
}

func (w *hostWorld) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// offline calls the given function while the controllers are stopped.
func (w *hostWorld) offline(change func()) {
	w.Stop(w.t)
	w.Dev = testdev.Start(w.t, testdev.Options{DataDir: w.options.DataDir})
	change()
	w.Stop(w.t)
	w.Dev = testdev.Start(w.t, w.options)
}

// lose simulates data loss by removing all objects of one resource type from the store.
func (w *hostWorld) lose(resource string) {
	r, err := w.Store(w.t).Delete(w.t.Context(), "/registry/socialweb.computer/"+resource+"/", clientv3.WithPrefix())
	if err != nil || r.Deleted == 0 {
		w.t.Fatalf("no %s deleted: %v", resource, err)
	}
}

func (w *hostWorld) awaitDeployment(name, code string, guests int) {
	w.t.Helper()
	testwait.Until(w.t, name, func() error {
		d, err := w.Hosting.ManagedDeployments().Get(w.t.Context(), name, metav1.GetOptions{})
		if err == nil && (d.Status.Phase != hostingv1alpha1.DeploymentReady || d.Status.DiagnosticCode != code || len(d.Status.Guests) != guests) {
			err = fmt.Errorf("status = %+v", d.Status)
		}
		return err
	})
}

func (w *hostWorld) account(repo string) market.Account {
	return market.Account{API: w.Client.SocialwebV1alpha1().RESTClient(), Repo: repo}
}

// awaitRecord waits until the bidder's repository has a record in which the given field has the
// given value.
func (w *hostWorld) awaitRecord(collection, rkey, field, value string) (r *atproto.Record) {
	w.t.Helper()
	testwait.Until(w.t, field+" "+value, func() (err error) {
		r, err = w.account("bidder").Get(w.t.Context(), atproto.Key{Collection: collection, RKey: rkey})
		if err == nil && (r == nil || r.Value[field] != value) {
			err = fmt.Errorf("record %+v", r)
		}
		return err
	})
	return r
}

// rent creates an Infra with one guest, and returns the guest's ManagedDeployment.
func (w *hostWorld) rent() *hostingv1alpha1.ManagedDeployment {
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested}}
	w.must(w.Client.SocialwebV1alpha1().Infras().Create(w.t.Context(), web, metav1.CreateOptions{}))
	w.run(w.t, "wait", "web", "--for=contract/front=Deployed")
	list, err := w.Hosting.ManagedDeployments().List(w.t.Context(), metav1.ListOptions{})
	w.must(nil, err)
	return &list.Items[0]
}

// In this test, the host repeatedly loses the ManagedDeployment of a rented guest. In some steps,
// it also loses its offer or its records. The guest must keep its disk each time. Finally, the
// tenant releases the guest while the ManagedDeployment is missing, and the host must still delete
// the guest.
func TestHostLosesItsStore(t *testing.T) {
	w, ctx := newHostWorld(t), t.Context()
	d := w.rent()
	w.run(t, "ssh", "web", "front", "--", "echo kept > /root/file")
	recovered := func() {
		t.Helper()
		w.awaitDeployment(d.Name, "", 1)
		offer, err := w.Hosting.ComputeOffers().Get(ctx, "local", metav1.GetOptions{})
		w.must(nil, err)
		w.awaitRecord(lexicons.MarketReceipt, d.Name, "claimant", string(offer.UID))
		w.awaitRecord(lexicons.MarketReceipt, d.Name, "state", "held")
		if got := w.run(t, "ssh", "web", "front", "--", "cat /root/file"); got != "kept\n" {
			t.Fatalf("the file contains %q, want kept", got)
		}
	}

	w.offline(func() { w.lose("manageddeployments") })
	recovered()

	w.offline(func() { w.lose("manageddeployments"); w.lose("computeoffers") })
	testwait.Until(t, "a condition that suggests a rebuild", func() error {
		offer, err := w.Hosting.ComputeOffers().Get(ctx, "local", metav1.GetOptions{})
		if err == nil && !strings.Contains(fmt.Sprint(offer.Status.Conditions), "kubectl infra rebuild --offer local") {
			err = fmt.Errorf("status = %+v", offer.Status)
		}
		return err
	})
	w.run(t, "rebuild", "--offer", "local")
	recovered()

	for _, collection := range []string{lexicons.MarketBid, lexicons.MarketReceipt} {
		r := w.awaitRecord(collection, d.Name, "$type", collection)
		w.must(nil, w.account("bidder").Delete(ctx, atproto.Key{Collection: collection, RKey: d.Name}, r.CID))
	}
	w.offline(func() { w.lose("manageddeployments") })
	w.run(t, "rebuild", d.Name, "--provider", "local", "--tenant", d.Spec.Tenant)
	recovered()

	w.offline(func() {
		w.lose("manageddeployments")
		w.must(nil, w.Client.SocialwebV1alpha1().Infras().Delete(ctx, "web", metav1.DeleteOptions{}))
	})
	w.awaitRecord(lexicons.MarketReceipt, d.Name, "state", "released")
	if disks, err := filepath.Glob(filepath.Join(w.options.DataDir, "guests", "deployments", "*", "*", "guests", "*")); err != nil || len(disks) > 0 {
		t.Errorf("disks after the release = %v, %v, want none", disks, err)
	}
}

// In this test, the store loses a ManagedDeployment. The test recreates it from an outdated
// manifest that has fewer replicas. The host must not remove any guest as a result.
func TestRebuildOutdatedDeployment(t *testing.T) {
	w, ctx := newHostWorld(t), t.Context()
	api := w.Hosting.ManagedDeployments()
	d := &hostingv1alpha1.ManagedDeployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: hostingv1alpha1.ManagedDeploymentSpec{
		Tenant: w.Repo.DID(), Provider: "local", Identity: "web", Workloads: []hostingv1alpha1.Workload{{Name: "main", Replicas: new(int32(3))}},
	}}
	w.must(api.Create(ctx, d, metav1.CreateOptions{}))
	w.awaitDeployment("web", "", 3)
	w.lose("manageddeployments")
	d.Spec.Workloads[0].Replicas = nil
	w.must(api.Create(ctx, d, metav1.CreateOptions{}))
	w.awaitDeployment("web", "LedgerAhead", 3)
	if r := w.do(ctx, "rebuild", "web"); r.code != 0 || !strings.Contains(r.err, "spec.deleteProtection") {
		t.Fatalf("rebuild: %+v, want success and the fields that it does not restore", r)
	}
	w.awaitDeployment("web", "", 3)

	for args, want := range map[string]string{"": "either", "other": "--provider and --tenant", "web --provider qemu": "exists with provider"} {
		if r := w.do(ctx, strings.Fields("rebuild "+args)...); r.code == 0 || !strings.Contains(r.err, want) {
			t.Errorf("rebuild %s: %+v, want %q", args, r, want)
		}
	}
}
