//go:build e2e

// Package qemu tests the qemu provider by renting virtual machines from the dev server.
package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMain(m *testing.M) { testdev.Main(m) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// request creates an Infra that has a contract named "front". It then waits until that
// contract's status satisfies the predicate ok.
func request(t *testing.T, d *testdev.Dev, name string, ok func(*v1alpha1.ComputeContractStatus) bool, contracts ...v1alpha1.Contract) {
	t.Helper()
	for i := range contracts {
		contracts[i].State = v1alpha1.ContractRequested
	}
	api := d.Client.SocialwebV1alpha1()
	must(api.Infras().Create(t.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{Private: new(false), Contracts: contracts},
	}, metav1.CreateOptions{}))
	testwait.Within(t, 5*time.Minute, name, func() error {
		all := must(api.ComputeContracts().List(t.Context(), metav1.ListOptions{LabelSelector: v1alpha1.LabelContract + "=front"})).Items
		if !slices.ContainsFunc(all, func(c v1alpha1.ComputeContract) bool { return ok(&c.Status) }) {
			return fmt.Errorf("no contract has the expected status yet: %+v", all)
		}
		return nil
	})
}

// fetchFromBack is a startup script for a guest. The script finds the guest named "back" in the
// list of peers. It then requests a page from that guest, and retries until the request succeeds.
const fetchFromBack = `#!/bin/sh
until wget -q -O - "http://$(awk '$1 == "back" && $2 == "http" {print $3 ":" $4}' /etc/infra/peers)/page"; do sleep 1; done
`

// The dev server starts three times with the same data directory. The first run has local guests,
// and the second has virtual machines that cannot boot. In the third run, the virtual machines boot
// and connect to each other.
func TestDevRunsMachines(t *testing.T) {
	bin := must(filepath.Abs("../../bin"))
	o := testdev.Options{DataDir: t.TempDir(), Controller: true, Guests: filepath.Join(bin, "infra-guest")}
	testdev.Start(t, o).Stop(t)

	// This initrd has no driver for the disk.
	o.QEMUImage = t.TempDir()
	if err := os.Symlink(filepath.Join(bin, "machine", "vmlinuz"), filepath.Join(o.QEMUImage, "vmlinuz")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(o.QEMUImage, "initrd"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := testdev.Start(t, o)
	offer := must(d.Hosting.ComputeOffers().Get(t.Context(), "local", metav1.GetOptions{}))
	if offer.Spec.Provider != "qemu" {
		t.Fatalf("the offer was not updated: %+v", offer.Spec)
	}
	if strings.Contains(d.Out.String(), "emulated") {
		testwait.Until(t, "a condition on the offer", func() error {
			offer := must(d.Hosting.ComputeOffers().Get(t.Context(), "local", metav1.GetOptions{}))
			if c := meta.FindStatusCondition(offer.Status.Conditions, hosting.ConditionIsolated); c == nil || c.Reason != "KVMUnavailable" {
				return fmt.Errorf("conditions = %+v, want the reason KVMUnavailable", offer.Status.Conditions)
			}
			return nil
		})
	} else if _, err := os.Stat("/dev/kvm"); err != nil {
		t.Errorf("no warning about emulation: %s", d.Out)
	}
	request(t, d, "broken", func(s *v1alpha1.ComputeContractStatus) bool {
		return strings.Contains(s.Message, "is still starting, and its console ends with") && strings.Contains(s.Message, "Kernel panic")
	}, v1alpha1.Contract{Name: "front"})
	if err := d.Client.SocialwebV1alpha1().Infras().Delete(t.Context(), "broken", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the release", func() error {
		if left := must(d.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})).Items; len(left) > 0 {
			return fmt.Errorf("ManagedDeployments = %+v, want none", left)
		}
		return nil
	})
	d.Stop(t)

	o.QEMUImage = filepath.Join(bin, "machine")
	request(t, testdev.Start(t, o), "working", func(s *v1alpha1.ComputeContractStatus) bool {
		return s.Phase == v1alpha1.ComputeHeld && s.ExitCode != nil && *s.ExitCode == 0
	}, v1alpha1.Contract{Name: "front", UserData: fetchFromBack}, v1alpha1.Contract{
		Name: "back", UserData: "#!/bin/sh\necho page > /root/page; busybox httpd -p 8080 -h /root\n", Ports: []v1alpha1.ContractPort{{Name: "http", Port: 8080}},
	})
}
