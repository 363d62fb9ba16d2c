package kubectlinfra

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If the replacement of a guest fails, the contract must keep its old guest. If the replacement
// succeeds, ssh must connect to the new guest, and the old guest must be deleted.
func TestReplaceOnChange(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	infras, contracts := p.Client.SocialwebV1alpha1().Infras(), p.Client.SocialwebV1alpha1().ComputeContracts()
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested, VMName: "one", Replace: v1alpha1.ReplaceOnChange}}
	if _, err := infras.Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	p.run(t, "wait", "web", "--for=contract/front=Deployed")
	change := func(to string) {
		t.Helper()
		patch := fmt.Sprintf(`[{"op":"add","path":"/spec/contracts/0/%s}]`, to)
		if _, err := infras.Patch(t.Context(), "web", types.JSONPatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	current := func(reason string) {
		t.Helper()
		testwait.Until(t, "ContractsCurrent "+reason, func() error {
			o, err := infras.Get(t.Context(), "web", metav1.GetOptions{})
			if err != nil {
				return err
			}
			c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionContractsCurrent)
			if c == nil || c.Reason != reason || c.ObservedGeneration != o.Generation {
				return fmt.Errorf("condition = %+v", c)
			}
			return nil
		})
	}
	hostname := func(want string) {
		t.Helper()
		if out := p.run(t, "ssh", "web", "front", "--", "hostname"); out != want+"\n" {
			t.Errorf("hostname %q, want %q", out, want)
		}
	}
	change(`image","value":"debian-13"`)
	current("ReplacementFailed")
	hostname("one")
	if tree := p.run(t, "tree", "web"); !strings.Contains(tree, "Next") || !strings.Contains(tree, `front (`) {
		t.Errorf("the tree lacks the failed replacement:\n%s", tree)
	}
	change(`image","value":""`)
	current("AsRequested")
	hostname("one")

	change(`vmName","value":"two"`)
	current("AsRequested")
	hostname("two")
	testwait.Until(t, "one guest", func() error {
		list, err := contracts.List(t.Context(), metav1.ListOptions{})
		if err == nil && len(list.Items) != 1 {
			err = errors.New("there is more than one ComputeContract")
		}
		return err
	})
	hostname("two")
	if err := infras.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	p.run(t, "wait", "web", "--for=delete")
}
