//go:build e2e

package guests

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// secret is the name of a Secret that guests may receive. The commands in docs/cluster-setup.md grant that
// permission.
const secret = "front-tls"

// requested returns a function that gives a new Infra the named contracts, all in the Requested
// state.
func requested(names ...string) func(*v1alpha1.Infra) {
	return func(o *v1alpha1.Infra) {
		o.Spec.Contracts = nil
		for _, name := range names {
			o.Spec.Contracts = append(o.Spec.Contracts, v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested})
		}
	}
}

// A user with only the edit role patches an Infra to request a contract. The
// contract gets a guest, and the guest receives the contract's Secret. The user can log in, and the
// record names the host.
func TestRequestDeploy(t *testing.T) {
	t.Parallel()
	install(t)
	ed := editor(t)
	plane.Kubectl(t).Run(t, "create", "secret", "generic", secret, "--from-literal=token=s3cret")
	name := plane.Infra(t, func(o *v1alpha1.Infra) {
		o.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "web", SecretRef: v1alpha1.SecretReference{Name: secret}}}
	})
	ed.Run(t, "patch", "infra", name, "--type=json", "-p", `[{"op":"add","path":"/spec/contracts/0/state","value":"Requested"}]`)
	ed.Run(t, "infra", "wait", name, "--for=contract/web=Deployed", "--timeout=3m")
	if out := ed.Run(t, "infra", "ssh", name, "web", "--", "uname; cat /run/secrets/infra/token"); out != "Linux\ns3cret" {
		t.Errorf("the guest printed %q, want Linux and the Secret's value", out)
	}
	c := held(t, name, "web")
	if o := metav1.GetControllerOf(c); o == nil || o.Kind != "Infra" || o.Name != name {
		t.Errorf("the ComputeContract is owned by %+v, want the Infra", o)
	}
	deployment(t, c, func(d *hostingv1alpha1.ManagedDeployment) error {
		if d.Status.Phase != hostingv1alpha1.DeploymentReady || d.Spec.Tenant != plane.Account(t, requesterAccount).DID {
			return fmt.Errorf("ManagedDeployment = %+v, want it to be Ready for the requester's account", d)
		}
		return nil
	})
	inRecord(t, name, "deployed", plane.Account(t, bidderAccount).DID)
	awaitEvents(t, c.Name, v1alpha1.ReasonAsking, v1alpha1.ReasonAwarded, v1alpha1.ReasonHeld)
}

// awaitEvents waits until a ComputeContract has an Event with each of the reasons.
func awaitEvents(t *testing.T, contract string, reasons ...string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := plane.Admin().Core.EventsV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{FieldSelector: "regarding.kind=ComputeContract,regarding.name=" + contract})
		if err != nil {
			return err
		}
		for _, reason := range reasons {
			if !slices.ContainsFunc(list.Items, func(e eventsv1.Event) bool { return e.Reason == reason }) {
				return fmt.Errorf("no event %s: %v", reason, list.Items)
			}
		}
		return nil
	})
}

// Deleting a deployed Infra ends its guest first. Until the guest has ended,
// the contract is Releasing and the Infra and its record remain. After that, the Infra and the
// record are deleted.
func TestDeleteReleases(t *testing.T) {
	t.Parallel()
	install(t)
	const hold = "e2e.socialweb.computer/hold"
	name := plane.Infra(t, requested("web"))
	c := held(t, name, "web")
	finalizers := func(change string) {
		t.Helper()
		if _, err := deployments().Patch(t.Context(), identity(c), types.JSONPatchType, []byte("["+change+"]"), metav1.PatchOptions{}); err != nil {
			t.Fatal(harness.Explain(err))
		}
	}
	finalizers(`{"op":"add","path":"/metadata/finalizers/0","value":"` + hold + `"}`)
	plane.Kubectl(t).Run(t, "delete", "infra", name, "--wait=false")
	deployment(t, c, func(d *hostingv1alpha1.ManagedDeployment) error {
		if d.DeletionTimestamp == nil || !slices.Equal(d.Finalizers, []string{hold}) {
			return errors.New("the provider has not removed its finalizer yet")
		}
		return nil
	})
	if left := guestProcesses(t, identity(c)); len(left) > 0 {
		t.Errorf("the guest still runs: %v", left)
	}
	infras := plane.Admin().Infra.SocialwebV1alpha1().Infras()
	o, err := infras.Get(t.Context(), name, metav1.GetOptions{})
	if err != nil || !slices.Contains(o.Finalizers, v1alpha1.FinalizerRelease) {
		t.Errorf("before the release: got %v, %+v; want an Infra with the release finalizer", err, o)
	}
	contract(t, name, "web", inPhase(v1alpha1.ComputeReleasing))
	if r, err := plane.Account(t, requesterAccount).Get(t.Context(), harness.InfraCollection, name); err != nil || r == nil {
		t.Errorf("before the release: record = %v, %v; want it to exist", r, err)
	}
	finalizers(`{"op":"remove","path":"/metadata/finalizers/0"}`)
	gone(t, func(ctx context.Context) error {
		_, err := infras.Get(ctx, name, metav1.GetOptions{})
		return err
	})
	_, err = plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts().Get(t.Context(), c.Name, metav1.GetOptions{})
	if err := harness.IsGone(err); err != nil {
		t.Errorf("the ComputeContract was not deleted: %v", err)
	}
	if r, err := plane.Account(t, requesterAccount).Get(t.Context(), harness.InfraCollection, name); err != nil || r != nil {
		t.Errorf("record = %v, %v; want it to be deleted", r, err)
	}
}
