//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// denial is a CEL expression for an admission policy. It rejects an Infra whose description is
// "denied", and a status update whose phase is Degraded. The tests apply it to the Infras of the
// "admitted" fixture.
const denial = `request.operation == "DELETE" ? oldObject.spec.description != "denied" :
	request.?subResource.orValue("") == "status" ? object.status.phase != "Degraded" : object.spec.description != "denied"`

// The cluster's ValidatingAdmissionPolicies apply to every verb, and their messages reach the
// client (mckinsey/agents-at-scale-ark#2684, kubernetes/sample-apiserver#21).
func TestAdmissionPolicyIsCalled(t *testing.T) {
	t.Parallel()
	a := newAdmitted(t)
	message := "the policy " + a.label + " says no"
	plane.Deny(t, harness.Policy{Name: a.label, Selector: a.selector(), Rule: allOperations(), Allows: denial, Message: message})
	a.inForce(t, "says no")
	a.deniesEveryVerb(t, message)
}

// allOperations returns a rule that matches every write to Infras and their status.
func allOperations() admissionregistrationv1.RuleWithOperations {
	return admissionregistrationv1.RuleWithOperations{
		Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create, admissionregistrationv1.Update, admissionregistrationv1.Delete},
		Rule: admissionregistrationv1.Rule{
			APIGroups: []string{"socialweb.computer"}, APIVersions: []string{"v1alpha1"}, Resources: []string{"infras", "infras/status"},
		},
	}
}

// inForce waits until every replica denies a request with an error that contains word. It checks
// every replica, because each one learns of the admission configuration through its own watch.
func (a *admitted) inForce(t *testing.T, word string) {
	t.Helper()
	for _, r := range plane.Replicas {
		infras := harness.NewClients(t, r.Direct(plane.Config())).Infra.SocialwebV1alpha1().Infras()
		harness.Eventually(t, func(ctx context.Context) error {
			_, err := infras.Create(ctx, a.object("try", "denied"), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if err == nil || !strings.Contains(err.Error(), word) {
				return fmt.Errorf("%s: create returned %w, want a denial", r.Name, err)
			}
			return nil
		})
	}
}

// deniesEveryVerb sends two requests for each verb: one that admission denies and one that it
// allows. The denied request must change nothing, and the allowed request must succeed.
func (a *admitted) deniesEveryVerb(t *testing.T, message string) {
	t.Helper()
	for _, v := range a.verbs() {
		before := a.state(t)
		err := v.do(t.Context(), "denied", "Degraded")
		if err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: %v, want a refusal with %q", v.name, err, message)
		}
		if after := a.state(t); after != before {
			t.Errorf("%s was refused and changed\n%s\nto\n%s", v.name, before, after)
		}
		if err := v.do(t.Context(), "fine", "Staged"); err != nil {
			t.Errorf("%s with an allowed value failed: %v", v.name, err)
		}
	}
}
