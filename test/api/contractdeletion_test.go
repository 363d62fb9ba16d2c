package api

import (
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A ComputeContract without an owner can be deleted even if the deployment controller is not
// running. A pending or finished contract disappears immediately. Any other contract disappears
// when its guest is released.
func TestContractsEndWithoutController(t *testing.T) {
	t.Parallel()
	contracts := newEnv(t, onEmbedded(t)).client.ComputeContracts()
	create := func(name string, phases ...v1alpha1.ComputeContractPhase) *v1alpha1.ComputeContract {
		c, err := contracts.Create(t.Context(), &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"a": "b"}}}, metav1.CreateOptions{})
		for _, phase := range phases {
			if err == nil {
				c.Status.Phase = phase
				c, err = contracts.UpdateStatus(t.Context(), c, metav1.UpdateOptions{})
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	left := func(name string) *v1alpha1.ComputeContract {
		c, err := contracts.Get(t.Context(), name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	remove := func(name string, o metav1.DeleteOptions) {
		if err := contracts.Delete(t.Context(), name, o); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	create("pending")
	remove("pending", metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
	if c := left("pending"); c == nil || c.Status.Phase != v1alpha1.ComputePending || c.DeletionTimestamp != nil {
		t.Errorf("after a dry run: %+v, want an unchanged pending contract", c)
	}
	remove("pending", metav1.DeleteOptions{})
	create("failed", v1alpha1.ComputeRequesting, v1alpha1.ComputeFailed)
	remove("failed", metav1.DeleteOptions{})
	create("one")
	create("two")
	if err := contracts.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: "a=b"}); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"pending", "failed", "one", "two"} {
		if c := left(name); c != nil {
			t.Errorf("%s still exists: %+v", name, c)
		}
	}

	create("held", v1alpha1.ComputeRequesting, v1alpha1.ComputeHeld)
	remove("held", metav1.DeleteOptions{})
	c := left("held")
	if c == nil || !c.Spec.Release || c.Status.Phase != v1alpha1.ComputeHeld || len(c.Finalizers) != 1 {
		t.Fatalf("held contract after its deletion = %+v, want spec.release, phase Held and the finalizer", c)
	}
	c.Status.Phase = v1alpha1.ComputeReleased
	if _, err := contracts.UpdateStatus(t.Context(), c, metav1.UpdateOptions{}); err != nil {
		t.Error(err)
	}
	if c := left("held"); c != nil {
		t.Errorf("the released contract still exists: %+v", c)
	}
}
