package harness

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Policy describes a ValidatingAdmissionPolicy and the objects that it applies to.
type Policy struct {
	Name     string
	Selector *metav1.LabelSelector
	Rule     admissionregistrationv1.RuleWithOperations
	// Allows is the CEL expression that a request must satisfy. Message is the error message for a
	// request that violates it.
	Allows, Message string
}

// Deny creates a policy and its binding. It does not wait until the policy takes effect. Each
// replica starts to enforce the policy independently. The binding is deleted when the returned
// function is called or the test finishes.
func (p *Plane) Deny(t testing.TB, policy Policy) (end func()) {
	t.Helper()
	api, meta := p.Admin().Core.AdmissionregistrationV1(), metav1.ObjectMeta{Name: policy.Name}
	if _, err := api.ValidatingAdmissionPolicies().Create(t.Context(), &admissionregistrationv1.ValidatingAdmissionPolicy{
		ObjectMeta: meta,
		Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			FailurePolicy: ptr.To(admissionregistrationv1.Fail),
			MatchConstraints: &admissionregistrationv1.MatchResources{
				ObjectSelector: policy.Selector,
				ResourceRules:  []admissionregistrationv1.NamedRuleWithOperations{{RuleWithOperations: policy.Rule}},
			},
			Validations: []admissionregistrationv1.Validation{{Expression: policy.Allows, Message: policy.Message}},
		},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := api.ValidatingAdmissionPolicies().Delete(context.WithoutCancel(t.Context()), policy.Name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	if _, err := api.ValidatingAdmissionPolicyBindings().Create(t.Context(), &admissionregistrationv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: meta,
		Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: policy.Name, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
		},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	end = sync.OnceFunc(func() {
		if err := api.ValidatingAdmissionPolicyBindings().Delete(context.WithoutCancel(t.Context()), policy.Name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(end)
	return end
}

// DenyContractsOf creates a policy that denies the ComputeContracts of an Infra, and waits until
// every replica enforces it.
func (p *Plane) DenyContractsOf(t testing.TB, infra, message string) (end func()) {
	t.Helper()
	labels := map[string]string{v1alpha1.LabelKind: "Infra", v1alpha1.LabelName: infra}
	end = p.Deny(t, Policy{
		Name: infra, Selector: &metav1.LabelSelector{MatchLabels: labels}, Allows: "false", Message: message,
		Rule: admissionregistrationv1.RuleWithOperations{
			Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create},
			Rule: admissionregistrationv1.Rule{
				APIGroups: []string{v1alpha1.SchemeGroupVersion.Group}, APIVersions: []string{"v1alpha1"}, Resources: []string{"computecontracts"},
			},
		},
	})
	try := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: infra + "-try", Labels: labels}}
	for _, r := range p.Replicas {
		contracts := NewClients(t, r.Direct(p.Config())).Infra.SocialwebV1alpha1().ComputeContracts()
		Eventually(t, func(ctx context.Context) error {
			_, err := contracts.Create(ctx, try, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if err == nil || !strings.Contains(err.Error(), message) {
				return fmt.Errorf("%s: creating a ComputeContract returned %w, want a denial by the policy", r.Name, err)
			}
			return nil
		})
	}
	return end
}

// QuotaInForce waits until kube-apiserver enforces the namespace's ResourceQuota. The quota must
// allow no Secrets, and its status must already be set. The wait is necessary because
// kube-apiserver receives the quota through a watch. Until then, kube-apiserver does not count new
// objects against the quota.
func (p *Plane) QuotaInForce(t testing.TB, namespace string) {
	t.Helper()
	try := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "one-too-many"}}
	Eventually(t, func(ctx context.Context) error {
		_, err := p.clients.Core.CoreV1().Secrets(namespace).Create(ctx, try, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil || !strings.Contains(err.Error(), "exceeded quota") {
			return fmt.Errorf("creating a Secret in %s returned %w, want a quota error", namespace, err)
		}
		return nil
	})
}
