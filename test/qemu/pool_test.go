//go:build e2e

package qemu

import (
	"fmt"
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// In this test, the pool of already booted machines uses all of the offer's capacity. The host must
// still bid on a contract, and must give the contract a machine from the pool.
func TestAContractGetsAMachineFromThePool(t *testing.T) {
	bin, dir := must(filepath.Abs("../../bin")), t.TempDir()
	d := testdev.Start(t, testdev.Options{DataDir: dir, Controller: true, Guests: filepath.Join(bin, "infra-guest"), QEMUImage: filepath.Join(bin, "machine")})
	offers := d.Hosting.ComputeOffers()
	awaitReason := func(want string) {
		testwait.Until(t, "the reason "+want, func() error {
			status := must(offers.Get(t.Context(), "local", metav1.GetOptions{})).Status
			if c := meta.FindStatusCondition(status.Conditions, hosting.ConditionWarmPoolReady); c == nil || c.Reason != want {
				return fmt.Errorf("conditions = %+v, want the reason %s", status.Conditions, want)
			}
			return nil
		})
	}
	must(offers.Patch(t.Context(), "local", types.MergePatchType, []byte(`{"spec":{"capacity":{"guests":1},"warmPool":[{"guests":1}]}}`), metav1.PatchOptions{}))
	awaitReason("Filled")

	request(t, d, "warm", func(s *v1alpha1.ComputeContractStatus) bool {
		return s.Phase == v1alpha1.ComputeHeld && s.ExitCode != nil && *s.ExitCode == 0
	}, v1alpha1.Contract{Name: "front", UserData: "#!/bin/sh\ngrep '\"instance-id\":\"warm-' /var/lib/infra-guest/seed/meta-data\n"})
	awaitReason("NoCapacity")
	if pooled := must(filepath.Glob(filepath.Join(dir, "qemu", "pools", "*", "*"))); len(pooled) > 0 {
		t.Errorf("the pools are %q, want none while the rented guest uses the capacity", pooled)
	}

	if err := d.Client.SocialwebV1alpha1().Infras().Delete(t.Context(), "warm", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	awaitReason("Filled")
}
