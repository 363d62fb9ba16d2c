package api

import (
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
	typed "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

const tenant = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"

// tenants is a client for the hosting API group in one workspace.
type tenants struct {
	*testing.T
	typed.HostingV1alpha1Interface
}

func (s *server) tenants(t *testing.T, workspace string) tenants {
	t.Helper()
	config := *s.config
	config.Host += "/clusters/" + workspace
	c, err := hosting.NewForConfigAndClient(&config, s.http)
	if err != nil {
		t.Fatal(err)
	}
	return tenants{t, c.HostingV1alpha1()}
}

// create creates a ManagedDeployment with the given number of guests, each with half a CPU.
func (t tenants) create(name string, guests int32, o ...metav1.CreateOptions) error {
	_, err := t.ManagedDeployments().Create(t.Context(), &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.ManagedDeploymentSpec{Tenant: tenant, Provider: "local", Identity: name, Workloads: []v1alpha1.Workload{{
			Name: "main", Replicas: &guests, CPU: ptr.To(resource.MustParse("500m")),
		}}},
	}, append(o, metav1.CreateOptions{})[0])
	return err
}

// patch changes the workload of a ManagedDeployment.
func (t tenants) patch(name, workload string) error {
	_, err := t.ManagedDeployments().Patch(t.Context(), name, types.StrategicMergePatchType, []byte(`{"spec":{"workloads":[{"name":"main",`+workload+`}]}}`), metav1.PatchOptions{})
	return err
}

func (t tenants) setHardLimits(hard string) {
	t.Helper()
	if _, err := t.TenantQuotas().Patch(t.Context(), tenant, types.MergePatchType, []byte(`{"spec":{"hard":`+hard+`}}`), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

// awaitUsage waits until the TenantQuota's status reports the given usage.
func (t tenants) awaitUsage(guests int32, cpu string) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%d guests in use", guests), func() error {
		q, err := t.TenantQuotas().Get(t.Context(), tenant, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if u := q.Status.Used; u.Guests == nil || *u.Guests != guests || u.CPU.String() != cpu || u.Memory.String() != "0" {
			return fmt.Errorf("used: %+v", u)
		}
		return nil
	})
}

// refused checks that err is a 403 error. The given code must appear in the error's message and in
// its status causes. The message must also contain the given words.
func (t tenants) refused(err error, code, words string) {
	t.Helper()
	if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), code+": ") || !strings.Contains(err.Error(), words) || !apierrors.HasStatusCause(err, metav1.CauseType(code)) {
		t.Errorf("got %v, want %s: …%s…", err, code, words)
	}
}

func (t tenants) noError(err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// A TenantQuota counts all existing guests, even if they are older than the TenantQuota. A request
// is refused if it exceeds the remaining quota. Lowering the quota removes no guests.
func TestTenantQuota(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	red := s.tenants(t, "red")
	red.noError(red.create("before", 2))
	_, err := red.TenantQuotas().Create(t.Context(), &v1alpha1.TenantQuota{
		ObjectMeta: metav1.ObjectMeta{Name: tenant},
		Spec:       v1alpha1.TenantQuotaSpec{Hard: v1alpha1.TenantResources{Guests: ptr.To[int32](5), CPU: ptr.To(resource.MustParse("2"))}},
	}, metav1.CreateOptions{})
	red.noError(err)
	red.awaitUsage(2, "1")

	red.refused(red.create("large", 4), "quota-guests-exceeded", "guests of tenant "+tenant+": 2 of 5 used, 3 left, 4 more requested: request less")
	red.refused(red.create("rehearsed", 3, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}), "quota-cpu-exceeded", "1 of 2 used, 1 left, 1500m more")
	red.noError(red.create("second", 1))
	red.awaitUsage(3, "1500m")
	red.refused(red.patch("second", `"replicas":3`), "quota-cpu-exceeded", "500m left, 1 more")
	red.refused(red.patch("second", `"cpu":null`), "quota-cpu-unstated", `workload "main" does not specify an amount`)
	red.noError(red.patch("second", `"replicas":2`))
	red.awaitUsage(4, "2")

	blue := s.tenants(t, "blue")
	blue.noError(blue.create("elsewhere", 100))

	red.setHardLimits(`{"guests":1,"cpu":null}`) // less than the current usage
	red.refused(red.create("another", 1), "quota-guests-exceeded", "0 left")
	red.noError(red.patch("second", `"image":"other"`))
	red.noError(red.patch("second", `"replicas":1`))
	red.awaitUsage(3, "1500m")

	s.restart(t, func() {})
	red = s.tenants(t, "red")
	deployments := red.ManagedDeployments()
	red.noError(deployments.Delete(t.Context(), "before", metav1.DeleteOptions{}))
	red.refused(red.create("another", 1), "quota-guests-exceeded", "3 of 1 used, 0 left") // The guests of a terminating deployment still count.
	_, err = deployments.Patch(t.Context(), "before", types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{})
	red.noError(err)
	red.awaitUsage(1, "500m")
	red.setHardLimits(`{"guests":2}`)
	red.noError(red.create("another", 1))
	red.noError(red.TenantQuotas().Delete(t.Context(), tenant, metav1.DeleteOptions{}))
	red.noError(red.create("unbounded", 100))
}

// The name of a TenantQuota must be its tenant's DID, and its limits must not be negative.
func TestTenantQuotaNames(t *testing.T) {
	t.Parallel()
	api := newServer(t, "").tenants(t, "default").TenantQuotas()
	for name, want := range map[string]string{
		"alice":                        `metadata.name: Invalid value: "alice": not a DID`,
		"did:web:localhost%3A2583":     "may not contain '%'",
		"did:web:negative.example.com": `spec.hard.guests: Invalid value: -1: must not be negative`,
	} {
		_, err := api.Create(t.Context(), &v1alpha1.TenantQuota{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.TenantQuotaSpec{Hard: v1alpha1.TenantResources{Guests: ptr.To[int32](-1)}},
		}, metav1.CreateOptions{})
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}
