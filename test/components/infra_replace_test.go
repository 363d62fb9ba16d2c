package components

import (
	"context"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/controller/infra"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This test uses a real API server and acts as the requester. It checks the writes that must happen
// before a guest is replaced.
func TestGuestIsReplacedOnlyAfterAConfirmedFailure(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := testdev.Start(t, testdev.Options{})
	c, err := infra.New(infra.Config{Server: server.Config})
	check(err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	defer func() {
		cancel()
		check(<-ended)
	}()
	infras, contracts := server.Client.SocialwebV1alpha1().Infras(), server.Client.SocialwebV1alpha1().ComputeContracts()
	var cc *v1alpha1.ComputeContract
	await := func(what string, is func() bool) {
		t.Helper()
		testwait.Until(t, what, func() (err error) {
			cc, err = contracts.Get(ctx, "infra-web-front", metav1.GetOptions{})
			return errUnless(err == nil && is(), err)
		})
	}
	patch := func(text string, subresources ...string) {
		t.Helper()
		_, err := contracts.Patch(ctx, cc.Name, types.MergePatchType, []byte(text), metav1.PatchOptions{}, subresources...)
		check(err)
	}

	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.ReplaceUnreachableAfterSeconds = new(int32(60))
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange}}
	_, err = infras.Create(ctx, web, metav1.CreateOptions{})
	check(err)
	await("the ComputeContract", func() bool { return true })
	patch(`{"status":{"phase":"Held"}}`, "status")
	testwait.Until(t, "the guest", func() error {
		got, err := infras.Get(ctx, "web", metav1.GetOptions{})
		return errUnless(err == nil && got.Status.Phase == v1alpha1.PhaseDeployed, err)
	})

	// Simulate a guest that an earlier version of the controller adopted. That version stored only
	// the fingerprint, so the controller must add the baseline annotation.
	web, err = infras.Patch(ctx, "web", types.JSONPatchType, []byte(`[{"op":"add","path":"/spec/contracts/0/vmReadyTimeoutSec","value":900}]`), metav1.PatchOptions{})
	check(err)
	adoption, err := lifecycle.AdoptionMeta(lifecycle.FromInfra(web), "front", nil)
	check(err)
	patch(fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationRequested, adoption.Annotations[v1alpha1.AnnotationRequested]))
	await("the baseline", func() bool {
		return cc.Annotations[v1alpha1.AnnotationBaseline] == adoption.Annotations[v1alpha1.AnnotationBaseline]
	})

	patch(fmt.Sprintf(`{"status":{"conditions":[{"type":"GuestReachable","status":"False","reason":"GuestUnreachable","message":"","lastTransitionTime":%q}]}}`,
		time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)), "status")
	await("the request for a probe", func() bool {
		return meta.IsStatusConditionPresentAndEqual(cc.Status.Conditions, v1alpha1.ConditionFailureConfirmed, metav1.ConditionUnknown)
	})
	if cc.Spec.Release {
		t.Fatal("the guest was released before the failure was confirmed")
	}
	meta.SetStatusCondition(&cc.Status.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionFailureConfirmed, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonProbeFailed, ObservedGeneration: cc.Generation,
	})
	_, err = contracts.UpdateStatus(ctx, cc, metav1.UpdateOptions{})
	check(err)
	await("the release", func() bool { return cc.Spec.Release })
}
