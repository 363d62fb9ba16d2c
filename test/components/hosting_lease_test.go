package components

import (
	"math"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

const tenant = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"

func newDeployment(name string) *v1alpha1.ManagedDeployment {
	return &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.ManagedDeploymentSpec{
			Tenant: tenant, Provider: "local", Identity: name,
			Workloads: []v1alpha1.Workload{{Name: "main"}},
		},
	}
}

// expire revokes every lease, as if it had expired.
func expire(t *testing.T, d *testdev.Dev) {
	t.Helper()
	etcd := d.Store(t)
	const leases = "/registry/socialweb.computer/leases/"
	r, err := etcd.Get(t.Context(), leases, clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range r.Kvs {
		if _, err := etcd.Revoke(t.Context(), clientv3.LeaseID(kv.Lease)); err != nil {
			t.Fatal(err)
		}
	}
}

type leases struct {
	*testing.T
	api typed.ManagedDeploymentInterface
}

func (l leases) request(name string, spec v1alpha1.ManagedDeploymentLeaseSpec) (int64, error) {
	l.Helper()
	if spec.Holder == "" {
		spec.Holder = "the same"
	}
	got, err := l.api.RequestLease(l.Context(), name, &v1alpha1.ManagedDeploymentLease{Spec: spec}, metav1.CreateOptions{})
	if err != nil {
		return 0, err
	}
	return got.Status.FencingToken, nil
}

// A lease expires, and a new lease is granted. A request to renew or release the old lease must not
// affect the new lease, even if the holder name is the same.
func TestFaultExpiredLeaseIsFenced(t *testing.T) {
	d := testdev.Start(t, testdev.Options{})
	l := leases{t, d.Hosting.ManagedDeployments()}
	if _, err := l.api.Create(t.Context(), newDeployment("web"), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	first, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{})
	if err != nil || first != 1 {
		t.Fatalf("the first lease: token = %d, %v, want 1", first, err)
	}
	if _, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{}); !apierrors.IsConflict(err) {
		t.Fatalf("requesting a held lease returned %v, want Conflict", err)
	}
	expire(t, d)
	second, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{LedgerToken: 7})
	if err != nil || second != 8 {
		t.Fatalf("with ledger token 7: token = %d, %v, want 8", second, err)
	}
	for name, spec := range map[string]v1alpha1.ManagedDeploymentLeaseSpec{
		"renewal": {FencingToken: first}, "release": {FencingToken: first, Release: true},
	} {
		if _, err := l.request("web", spec); !apierrors.IsResourceExpired(err) {
			t.Errorf("%s of the expired lease returned %v, want Expired", name, err)
		}
	}
	if _, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{FencingToken: second}); err != nil {
		t.Errorf("renewing the new lease: %v", err)
	}
	if _, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{FencingToken: second, Release: true}); err != nil {
		t.Errorf("release: %v", err)
	}
	if third, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{}); err != nil || third != 9 {
		t.Errorf("after the release: token = %d, %v, want 9", third, err)
	}
}

func TestInvalidTokensAndGenerationsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.create(newDeployment("web"))
	l := leases{t, w.api}
	for _, token := range []int64{math.MaxInt64, math.MaxInt64 - 1} {
		if _, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{LedgerToken: token}); !apierrors.IsInvalid(err) {
			t.Errorf("ledgerToken %d: got %v, want Invalid", token, err)
		}
	}
	if _, err := l.request("web", v1alpha1.ManagedDeploymentLeaseSpec{}); err != nil {
		t.Fatal(err)
	}
	const object = `{"apiVersion":"hosting.socialweb.computer/v1alpha1","kind":"ManagedDeployment","metadata":{"name":"web"},`
	for _, c := range []struct {
		kind           types.PatchType
		patch, refused string
	}{
		{types.MergePatchType, `{"status":{"phase":"Failed"}}`, "status.fencingToken"},
		{types.StrategicMergePatchType, `{"status":{"phase":"Failed"}}`, "status.fencingToken"},
		{types.JSONPatchType, `[{"op":"replace","path":"/status/phase","value":"Failed"}]`, "status.fencingToken"},
		{types.ApplyPatchType, object + `"status":{"diagnosticCode":"A"}}`, "status.fencingToken"},
		{types.MergePatchType, `{"status":{"fencingToken":1,"observedGeneration":2}}`, "status.observedGeneration"},
		{types.MergePatchType, `{"status":{"fencingToken":1,"observedGeneration":1}}`, ""},
		{types.JSONPatchType, `[{"op":"test","path":"/status/fencingToken","value":1},{"op":"replace","path":"/status/phase","value":"Ready"}]`, ""},
		{types.ApplyPatchType, object + `"status":{"fencingToken":1,"diagnosticCode":"A"}}`, ""},
	} {
		_, err := w.api.Patch(t.Context(), "web", c.kind, []byte(c.patch), metav1.PatchOptions{FieldManager: "test"}, "status")
		if (err == nil) != (c.refused == "") || err != nil && (!apierrors.IsInvalid(err) || !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%s: got %v, want refused field %q", c.patch, err, c.refused)
		}
	}
}
