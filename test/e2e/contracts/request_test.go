//go:build e2e

package contracts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// A staged contract is only declared, so it never gets a ComputeContract. The
// only market record in the repository is the one that names the executor.
func TestStagedNoRFP(t *testing.T) {
	t.Parallel()
	alice := plane.Account(t, "alice")
	h := followContracts(t)
	name := bound(t, "")
	awaitInfra(t, name, inPhase(v1alpha1.PhaseStaged, "web=Staged"))
	if got := contracts(record(t, alice, name).Value); !slices.Equal(got, []string{"web=staged"}) {
		t.Errorf("the record's contracts = %v, want web=staged", got)
	}
	awaitRecord(t, alice, harness.InfraCollection, name, hasPhase("staged", "web=staged"))
	awaitInSync(t, alice, name)
	if all := h.of(t, name); len(all) > 0 {
		t.Errorf("ComputeContracts = %v, want none", all)
	}
	collections, err := alice.Collections(t.Context())
	if err != nil || slices.ContainsFunc(collections, func(c string) bool { return strings.Contains(c, "market") && c != lexicons.MarketExecutor }) {
		t.Errorf("collections = %v, %v; want no market collection except the executor's", collections, err)
	}
}

// The test requests a contract with one patch. A new ComputeContract must
// appear, owned by the Infra. The test then imitates the controller that provides the guest (the
// fulfiller). Each step of that controller must appear in the Infra, and the result must appear in
// the record. The name of the contract's Secret must appear in the ComputeContract, but not in the
// record.
func TestRequestDeploy(t *testing.T) {
	t.Parallel()
	alice, f := plane.Account(t, "alice"), plane.Fulfiller(t)
	h := followContracts(t)
	name := bound(t, "", func(o *v1alpha1.Infra) {
		o.Spec.Contracts[0].Policy = "cheapest"
		o.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "web", SecretRef: v1alpha1.SecretReference{Name: "hidden-" + o.Name}}}
	})
	awaitInfra(t, name, inPhase(v1alpha1.PhaseStaged, "web=Staged"))
	plane.Kubectl(t).Run(t, "patch", "infra", name, "-p", `{"spec":{"contracts":[{"name":"web","state":"Requested"}]}}`)
	c := f.Await(t, computeName(name), func(*v1alpha1.ComputeContract) error { return nil })
	owned(t, c, name)
	if c.Spec.Policy != "cheapest" || c.Spec.SecretsRef == nil || c.Spec.SecretsRef.Name != "hidden-"+name || c.Spec.Release {
		t.Errorf("ComputeContract spec = %+v, want the Infra's policy and Secret", c.Spec)
	}
	f.Claim(t, c.Name)
	awaitInfra(t, name, inPhase(v1alpha1.PhaseDeploying, "web=Requesting"))
	f.Hold(t, c.Name)
	o := awaitInfra(t, name, inPhase(v1alpha1.PhaseDeployed, "web=Deployed"))
	if s := o.Status.Contracts[0]; s.Winner != harness.Winner || s.Receipt != harness.Receipt {
		t.Errorf("contract status = %+v, want the fulfiller's winner and receipt", s)
	}
	awaitRecord(t, alice, harness.InfraCollection, name, func(value map[string]any) error {
		text := fmt.Sprint(value)
		if strings.Contains(text, "hidden-") {
			return errors.New("the record contains the Secret's name")
		}
		if !strings.Contains(text, "winner:"+harness.Winner) || !strings.Contains(text, "receipt:"+harness.Receipt) {
			return errors.New("the record lacks the winner or the receipt")
		}
		return hasPhase("deployed", "web=deployed")(value)
	})
	awaitInSync(t, alice, name)
	if all := h.of(t, name); len(all) != 1 {
		t.Errorf("ComputeContracts = %v, want exactly one", all)
	}
	events(t, name, alice.URI(harness.InfraCollection, name))
	checkControllerLogs(t)
}

// The events helper waits for two Events: one about the Infra and one about its contract. Both must
// contain the record's URI. The helper does not require any other Events, because a killed
// controller loses its unsent Events.
func events(t *testing.T, infra, uri string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := plane.Admin().Core.EventsV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{FieldSelector: "regarding.kind=Infra,regarding.name=" + infra})
		if err != nil {
			return err
		}
		var notes []string
		for _, e := range list.Items {
			notes = append(notes, e.Reason+": "+e.Note)
		}
		for _, about := range []string{"deployment is ", "contract web is "} {
			if !slices.ContainsFunc(notes, func(s string) bool { return strings.Contains(s, about) && strings.Contains(s, uri) }) {
				return fmt.Errorf("no Event contains both %q and %s: %v", about, uri, notes)
			}
		}
		return nil
	})
}

// checkControllerLogs fails the test if a controller's log reports a panic or a missing permission.
// It ignores requests that an admission policy denied, because denied_test.go causes such denials.
func checkControllerLogs(t *testing.T) {
	t.Helper()
	for _, c := range plane.Controllers {
		for line := range strings.Lines(plane.Log(t, c.Name)) {
			if low := strings.ToLower(line); strings.Contains(low, "forbidden") && !strings.Contains(low, "validatingadmissionpolicy") || strings.Contains(low, "panic") {
				t.Errorf("%s: %s", c.Name, line)
			}
		}
	}
}

// owned checks that a ComputeContract's controller reference points to the Infra. It also checks
// the ComputeContract's labels, finalizer and field managers.
func owned(t *testing.T, c *v1alpha1.ComputeContract, infra string) {
	t.Helper()
	o, err := infras().Get(t.Context(), infra, metav1.GetOptions{ResourceVersion: "0"})
	if err != nil {
		t.Fatal(err)
	}
	owner := metav1.GetControllerOf(c)
	if owner == nil || owner.Kind != "Infra" || owner.Name != o.Name || owner.UID != o.UID || owner.BlockOwnerDeletion == nil || !*owner.BlockOwnerDeletion {
		t.Errorf("owner = %+v, want the Infra with blockOwnerDeletion", owner)
	}
	for label, want := range map[string]string{v1alpha1.LabelKind: "Infra", v1alpha1.LabelName: infra, v1alpha1.LabelContract: "web"} {
		if c.Labels[label] != want {
			t.Errorf("label %s = %q, want %q", label, c.Labels[label], want)
		}
	}
	if !slices.Contains(c.Finalizers, v1alpha1.FinalizerRelease) {
		t.Errorf("finalizers = %v, want the release finalizer", c.Finalizers)
	}
	for _, m := range c.ManagedFields {
		if m.Operation == metav1.ManagedFieldsOperationApply && !strings.HasPrefix(m.Manager, "infra-controller/") {
			t.Errorf("applied by %s, want infra-controller", m.Manager)
		}
	}
}
