package dev_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	testclock "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// eventually polls until the given function returns true.
func eventually(t *testing.T, what string, is func(ctx context.Context) (bool, error)) {
	t.Helper()
	testwait.Until(t, what, func() error {
		ok, err := is(t.Context())
		if err == nil && !ok {
			err = errors.New("not yet")
		}
		return err
	})
}

// soon() is like eventually(), but it also advances the controller's fake clock slightly at each
// poll. Without those steps, the controller would never retry. The steps are too small to reach a
// deployment's deadline.
func soon(t *testing.T, clk *testclock.FakeClock, what string, is func(ctx context.Context) (bool, error)) {
	t.Helper()
	eventually(t, what, func(ctx context.Context) (bool, error) {
		clk.Step(10 * time.Millisecond)
		return is(ctx)
	})
}

// lifecycle is a helper that moves an Infra through its phases on the dev server. No requester
// controller runs, so the test updates the status of the ComputeContracts itself.
type lifecycle struct {
	*testing.T
	api typed.SocialwebV1alpha1Interface
}

func (l lifecycle) phase(name string, want v1alpha1.DeploymentPhase, contracts ...v1alpha1.ContractPhase) *v1alpha1.Infra {
	l.Helper()
	var got *v1alpha1.Infra
	eventually(l.T, string(want), func(ctx context.Context) (bool, error) {
		var err error
		if got, err = l.api.Infras().Get(ctx, name, metav1.GetOptions{}); err != nil {
			return false, err
		}
		var phases []v1alpha1.ContractPhase
		for _, c := range got.Status.Contracts {
			phases = append(phases, c.Phase)
		}
		return got.Status.Phase == want && slices.Equal(phases, contracts), nil
	})
	return got
}

func (l lifecycle) patch(name, patch string) {
	l.Helper()
	if _, err := l.api.Infras().Patch(l.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		l.Fatal(err)
	}
}

func (l lifecycle) fulfil(name, status string) {
	l.Helper()
	if _, err := l.api.ComputeContracts().Patch(l.Context(), name, types.MergePatchType, []byte(`{"status":`+status+`}`), metav1.PatchOptions{}, "status"); err != nil {
		l.Fatal(err)
	}
}

func (l lifecycle) contracts() []v1alpha1.ComputeContract {
	l.Helper()
	list, err := l.api.ComputeContracts().List(l.Context(), metav1.ListOptions{})
	if err != nil {
		l.Fatal(err)
	}
	return list.Items
}

const held = `{"phase":"Held","winner":"did:plc:ewvi7nxzyoun6zhxrhs64oiz","receipt":{"uri":"at://did:plc:ewvi7nxzyoun6zhxrhs64oiz/computer.socialweb.market.receipt/1"}}`

// A contract goes from Staged to Deployed, and is released when its deployment is deleted.
func TestLifecycle(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Controller: true})
	l := lifecycle{t, d.Client.SocialwebV1alpha1()}
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", VMName: "vm-1"}}
	web.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "front", SecretRef: v1alpha1.SecretReference{Name: "token"}}}
	if _, err := l.api.Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	l.phase("web", v1alpha1.PhaseStaged, v1alpha1.ContractPhaseStaged)
	if all := l.contracts(); len(all) > 0 {
		t.Fatalf("ComputeContracts = %v, want none while the contract is staged", all)
	}

	l.patch("web", `{"spec":{"contracts":[{"name":"front","vmName":"vm-1","state":"Requested"}]}}`)
	got := l.phase("web", v1alpha1.PhaseDeploying, v1alpha1.ContractPhaseRequesting)
	eventually(t, "the ComputeContract", func(context.Context) (bool, error) { return len(l.contracts()) == 1, nil })
	cc := l.contracts()[0]
	ref := metav1.GetControllerOf(&cc)
	if cc.Name != "infra-web-front" || ref == nil || ref.UID != got.UID || !ptr.Deref(ref.BlockOwnerDeletion, false) || cc.Labels[v1alpha1.LabelName] != "web" ||
		cc.Spec.VMName != "vm-1" || cc.Spec.SecretsRef == nil || cc.Spec.SecretsRef.Name != "token" || cc.Spec.Release {
		t.Errorf("ComputeContract = %+v, want the contract's name, owner, labels and spec", cc)
	}

	l.fulfil(cc.Name, `{"phase":"Requesting"}`)
	l.fulfil(cc.Name, held)
	got = l.phase("web", v1alpha1.PhaseDeployed, v1alpha1.ContractPhaseDeployed)
	if c := got.Status.Contracts[0]; c.Winner != "did:plc:ewvi7nxzyoun6zhxrhs64oiz" || c.Receipt == "" {
		t.Errorf("contract status = %+v, want a winner and a receipt", c)
	}

	if err := l.api.Infras().Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	l.phase("web", v1alpha1.PhaseDeleting, v1alpha1.ContractPhaseReleasing)
	eventually(t, "release", func(context.Context) (bool, error) { return l.contracts()[0].Spec.Release, nil })
	l.fulfil(cc.Name, `{"phase":"Releasing"}`)
	l.fulfil(cc.Name, `{"phase":"Released"}`)
	eventually(t, "the deletion of the Infra", func(ctx context.Context) (bool, error) {
		_, err := l.api.Infras().Get(ctx, "web", metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if all := l.contracts(); len(all) > 0 {
		t.Errorf("ComputeContracts = %v, want none", all)
	}
}

// In this test, a contract is Requested while the AtprotoRepo's execution policy is ObserveOnly.
// The controller must not request a guest until that policy is removed. Setting the policy to
// ObserveOnly again must not release the existing request.
func TestExecutionWaits(t *testing.T) {
	data := t.TempDir()
	d := testdev.Start(t, testdev.Options{DataDir: data})
	l := lifecycle{t, d.Client.SocialwebV1alpha1()}
	execution := func(to string) {
		t.Helper()
		if _, err := l.api.AtprotoRepos().Patch(t.Context(), "default", types.MergePatchType, []byte(`{"spec":{"execution":`+to+`}}`), metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	execution(`"ObserveOnly"`)
	// Start the controller only after the policy is set. A controller that was already running
	// could see the new deployment before it sees the new policy.
	d.Stop(t)
	d = testdev.Start(t, testdev.Options{DataDir: data, Controller: true})
	l.api = d.Client.SocialwebV1alpha1()
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested}}
	if _, err := l.api.Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	got := l.phase("web", v1alpha1.PhaseStaged, v1alpha1.ContractPhaseStaged)
	if c := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionExecuting); c == nil || c.Reason != "ObserveOnly" || len(got.Finalizers) > 0 || len(l.contracts()) > 0 {
		t.Errorf("condition = %+v, finalizers = %v, contracts = %v, want the reason ObserveOnly and neither finalizers nor contracts", c, got.Finalizers, l.contracts())
	}
	execution("null")
	l.phase("web", v1alpha1.PhaseDeploying, v1alpha1.ContractPhaseRequesting)
	execution(`"ObserveOnly"`)
	l.patch("web", `{"spec":{"description":"seen"}}`)
	eventually(t, "the controller to observe the change", func(ctx context.Context) (bool, error) {
		var err error
		got, err = l.api.Infras().Get(ctx, "web", metav1.GetOptions{})
		return err == nil && got.Status.ObservedGeneration == got.Generation, err
	})
	if got.Status.Phase != v1alpha1.PhaseDeploying || len(l.contracts()) != 1 || l.contracts()[0].Spec.Release {
		t.Errorf("phase = %s, contracts = %v, want Deploying with one unreleased contract", got.Status.Phase, l.contracts())
	}
}

// An EphemeralInfra must be deleted when the controller's clock reaches the deadline. In this test,
// no requester has started work on the deployment's ComputeContract, so the release completes
// immediately.
func TestEphemeralDeadline(t *testing.T) {
	clk := testclock.NewFakeClock(time.Now())
	d := testdev.Start(t, testdev.Options{Controller: true, Deadlines: clk})
	l := lifecycle{t, d.Client.SocialwebV1alpha1()}
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "job"}}
	job.Spec.TTLSeconds = ptr.To[int32](120)
	job.Spec.Contracts = []v1alpha1.Contract{{Name: "run", State: v1alpha1.ContractRequested}}
	if _, err := l.api.EphemeralInfras().Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	soon(t, clk, "request", func(context.Context) (bool, error) { return len(l.contracts()) == 1, nil })
	if name := l.contracts()[0].Name; name != "einfra-job-run" {
		t.Errorf("ComputeContract name = %s, want einfra-job-run", name)
	}
	clk.Step(time.Minute)
	if got, err := l.api.EphemeralInfras().Get(t.Context(), "job", metav1.GetOptions{}); err != nil || got.Status.EndedAt != nil {
		t.Errorf("before the deadline: got %+v, %v, want no endedAt", got, err)
	}
	eventually(t, "the deletion of the EphemeralInfra", func(ctx context.Context) (bool, error) {
		clk.Step(time.Minute) // repeat the step, in case the timer was set after the previous one
		_, err := l.api.EphemeralInfras().Get(ctx, "job", metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if all := l.contracts(); len(all) > 0 {
		t.Errorf("ComputeContracts = %v, want none", all)
	}
}
