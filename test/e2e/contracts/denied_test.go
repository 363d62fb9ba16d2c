//go:build e2e

package contracts

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// In this test, an admission policy denies the creation of a ComputeContract. The policy's message
// must appear in the Infra's condition and in an Event, but not in the record. After the policy is
// removed, the contract must be requested automatically.
func TestPolicyDeniesContract(t *testing.T) {
	t.Parallel()
	alice := plane.Account(t, "alice")
	name := bound(t, "")
	settled(t, alice, name)
	const policyMessage = "no guests on a Monday"
	end := plane.DenyContractsOf(t, name, policyMessage)
	plane.Kubectl(t).Run(t, "patch", "infra", name, "-p", `{"spec":{"contracts":[{"name":"web","state":"Requested"}]}}`)

	awaitInfra(t, name, func(o *v1alpha1.Infra) error {
		if err := condition(o.Status.Conditions, v1alpha1.ConditionContractsAdmitted, metav1.ConditionFalse, v1alpha1.ReasonDenied); err != nil {
			return err
		}
		got := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionContractsAdmitted).Message
		if !strings.HasPrefix(got, "creation refused: web: ") || !strings.Contains(got, policyMessage) {
			return fmt.Errorf("condition message = %q, want the policy's message", got)
		}
		return inPhase(v1alpha1.PhaseDeploying, "web=Requesting")(o)
	})
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := plane.Admin().Core.EventsV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{FieldSelector: "regarding.kind=Infra,regarding.name=" + name})
		if err != nil {
			return err
		}
		for _, e := range list.Items {
			if strings.Contains(e.Note, policyMessage) {
				return nil
			}
		}
		return fmt.Errorf("none of %d Events contains %q", len(list.Items), policyMessage)
	})
	awaitRecord(t, alice, harness.InfraCollection, name, hasPhase("deploying", "web=requesting"))
	if got := fmt.Sprint(record(t, alice, name).Value); strings.Contains(got, policyMessage) {
		t.Errorf("the record contains the policy's message: %s", got)
	}

	end()
	plane.Fulfiller(t).Await(t, computeName(name), func(*v1alpha1.ComputeContract) error { return nil })
	awaitInfra(t, name, func(o *v1alpha1.Infra) error {
		if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionContractsAdmitted); c != nil {
			return fmt.Errorf("the condition is still set: %+v", c)
		}
		return nil
	})
}
