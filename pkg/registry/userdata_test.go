package registry_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

func TestUserDataWarnings(t *testing.T) {
	t.Parallel()
	const userData = "#cloud-config\nswap: {}\n"
	got := deployment.Infra().ChangeWarnings(&v1alpha1.Infra{Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{
		{}, {UserData: userData}, {UserData: userData + "pakages: []", Image: "https://example.com/debian.qcow2"},
	}}}, &v1alpha1.Infra{})
	want := []string{
		"spec.contracts[1].userData: a guest without cloud-init ignores swap: use a virtual machine with a cloud image, or runcmd",
		`spec.contracts[2].userData: unknown cloud-config key "pakages" is ignored: did you mean "packages"?`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestMountOverDataIsRefused(t *testing.T) {
	t.Parallel()
	for mounts, want := range map[string]int{
		"[[vdb, /srv/db]]": 1, "[[vdb, /srv/, ext4]]": 1, "[[vdb, /srv/d]]": 0, "[[vdb, null], [vdc], [vdd, ''], x]": 0, "7": 0,
	} {
		got := deployment.Infra().Validate(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{
			Name: "db", State: v1alpha1.ContractStaged,
			UserData: "#cloud-config\nmounts: " + mounts, Image: "https://example.com/debian.qcow2", Data: &v1alpha1.ContractData{Paths: []string{"/srv/db"}},
		}}, Backups: []v1alpha1.ContractBackup{{Contract: "db"}}}})
		if len(got) != want {
			t.Errorf("mounts %s: errors = %q, want %d", mounts, got, want)
		}
	}
}

func TestUserDataCostsARequestABoundedAmountOfWork(t *testing.T) {
	infra := func(contracts int) *v1alpha1.Infra {
		o := &v1alpha1.Infra{}
		for i := range contracts { // Each has 90,000 values when its aliases are expanded.
			userData := "#cloud-config\na: &a [" + strings.Repeat("x,", 300) + "]\nruncmd: [" + strings.Repeat("*a,", 300) + "]"
			o.Spec.Contracts = append(o.Spec.Contracts, v1alpha1.Contract{Name: strconv.Itoa(i), UserData: userData})
		}
		return o
	}
	allocations := func(obj, old *v1alpha1.Infra) float64 {
		return testing.AllocsPerRun(1, func() { deployment.Infra().ChangeWarnings(obj, old) })
	}
	one := allocations(infra(1), infra(0))
	if all := allocations(infra(128), infra(0)); all > 4*one {
		t.Errorf("128 contracts take %.0f allocations, and one takes %.0f", all, one)
	}
	if unchanged := allocations(infra(128), infra(128)); unchanged > one/100 {
		t.Errorf("unchanged contracts take %.0f allocations, and a new one takes %.0f", unchanged, one)
	}
}
