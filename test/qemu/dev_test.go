//go:build e2e

// Package qemu tests virtual machines through the market of the dev server.
package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

// request creates a ComputeContract and waits until its status satisfies ok.
func request(t *testing.T, d *testdev.Dev, name string, ok func(*v1alpha1.ComputeContractStatus) bool) {
	t.Helper()
	contracts := d.Client.SocialwebV1alpha1().ComputeContracts()
	must(contracts.Create(t.Context(), &v1alpha1.ComputeContract{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.ComputeContractSpec{UserData: "#!/bin/sh\ntest -b /dev/vda\n"},
	}, metav1.CreateOptions{}))
	testwait.Until(t, name, func() error {
		if c := must(contracts.Get(t.Context(), name, metav1.GetOptions{})); !ok(&c.Status) {
			return fmt.Errorf("status %+v", c.Status)
		}
		return nil
	})
}

// One data directory serves local guests, then machines that do not boot, and then machines that do.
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
				return fmt.Errorf("conditions %+v", offer.Status.Conditions)
			}
			return nil
		})
	} else if _, err := os.Stat("/dev/kvm"); err != nil {
		t.Errorf("no warning about emulation: %s", d.Out)
	}
	request(t, d, "broken", func(s *v1alpha1.ComputeContractStatus) bool {
		return strings.Contains(s.Message, "has not booted, and its console ends with") && strings.Contains(s.Message, "Kernel panic")
	})
	if err := d.Client.SocialwebV1alpha1().ComputeContracts().Delete(t.Context(), "broken", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	d.Stop(t)

	o.QEMUImage = filepath.Join(bin, "machine")
	request(t, testdev.Start(t, o), "working", func(s *v1alpha1.ComputeContractStatus) bool {
		return s.Phase == v1alpha1.ComputeHeld && s.ExitCode != nil && *s.ExitCode == 0
	})
}
