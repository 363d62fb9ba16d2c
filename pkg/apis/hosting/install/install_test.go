package install

import (
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func newScheme() *runtime.Scheme {
	s := runtime.NewScheme()
	Install(s)
	return s
}

func TestEveryKindHasBothVersions(t *testing.T) {
	s := newScheme()
	for _, kind := range []string{"ManagedDeployment", "ManagedDeploymentList", "ManagedDeploymentLease", "ComputeOffer", "ComputeOfferList", "TenantQuota", "TenantQuotaList"} {
		for _, gv := range []schema.GroupVersion{hosting.SchemeGroupVersion, v1alpha1.SchemeGroupVersion} {
			if !s.Recognizes(gv.WithKind(kind)) {
				t.Errorf("%s isn't in the scheme", gv.WithKind(kind))
			}
		}
	}
}

func TestOnlyNameIsAFieldSelector(t *testing.T) {
	s := newScheme()
	for _, kind := range []string{"ManagedDeployment", "ComputeOffer", "TenantQuota"} {
		gvk := v1alpha1.SchemeGroupVersion.WithKind(kind)
		if _, _, err := s.ConvertFieldLabel(gvk, "metadata.name", "a"); err != nil {
			t.Errorf("%s: selecting by metadata.name failed: %v", kind, err)
		}
		if _, _, err := s.ConvertFieldLabel(gvk, "status.phase", "a"); err == nil || !strings.Contains(err.Error(), "status.phase") {
			t.Errorf("%s: got %v, want an error that names the selector", kind, err)
		}
	}
}

// TestVersionsHaveTheSameFields checks that the internal and v1alpha1 types have the same fields,
// so that all conversions can be generated.
func TestVersionsHaveTheSameFields(t *testing.T) {
	sameFields(t, reflect.TypeFor[hosting.ManagedDeployment](), reflect.TypeFor[v1alpha1.ManagedDeployment]())
	sameFields(t, reflect.TypeFor[hosting.ManagedDeploymentLease](), reflect.TypeFor[v1alpha1.ManagedDeploymentLease]())
	sameFields(t, reflect.TypeFor[hosting.ComputeOffer](), reflect.TypeFor[v1alpha1.ComputeOffer]())
	sameFields(t, reflect.TypeFor[hosting.TenantQuota](), reflect.TypeFor[v1alpha1.TenantQuota]())
}

func sameFields(t *testing.T, a, b reflect.Type) {
	t.Helper()
	switch a.Kind() {
	case reflect.Pointer, reflect.Slice:
		sameFields(t, a.Elem(), b.Elem())
	case reflect.Struct:
		if a == b {
			return
		}
		if a.NumField() != b.NumField() {
			t.Fatalf("%s has %d fields, %s has %d", a, a.NumField(), b, b.NumField())
		}
		for i := range a.NumField() {
			if a.Field(i).Name != b.Field(i).Name {
				t.Errorf("field %d is %s in %s but %s in %s, want the same name", i, a.Field(i).Name, a, b.Field(i).Name, b)
				continue
			}
			sameFields(t, a.Field(i).Type, b.Field(i).Type)
		}
	}
}
