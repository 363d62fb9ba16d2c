package secrets

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Owner is a deployment kind that can own ComputeContracts.
type Owner struct {
	Spec
	// Getter reads the deployments of this kind.
	rest.Getter
}

// AdmitContract implements registry.Kind's Admit for ComputeContracts. It skips authorization if
// the owning deployment has already approved the Secret. As a result, the controller that creates
// ComputeContracts needs no access to Secrets.
func AdmitContract(r Reader, owners map[string]Owner) func(ctx context.Context, obj, old runtime.Object) error {
	return func(ctx context.Context, obj, old runtime.Object) error {
		c := obj.(*socialweb.ComputeContract)
		if old != nil || c.Spec.SecretsRef == nil || approvedByOwner(ctx, c, owners) {
			return nil // spec.secretsRef is immutable, so updates need no check.
		}
		if may, why := r.may(ctx, *c.Spec.SecretsRef); !may {
			return apierrors.NewForbidden(socialweb.Resource("computecontracts"), c.Name, fmt.Errorf(
				"spec.secretsRef: the guest receives Secret %s, so you must be able to read it%s", describeSecret(*c.Spec.SecretsRef), why))
		}
		return nil
	}
}

// approvedByOwner reports whether the deployment that owns a contract has approved both the
// contract's Secret and its recipient. The recipient is derived from the contract's spec.
func approvedByOwner(ctx context.Context, c *socialweb.ComputeContract, owners map[string]Owner) bool {
	ref := v1alpha1.ControllerOf(c)
	if ref == nil || ref.APIVersion != v1alpha1.SchemeGroupVersion.String() {
		return false
	}
	owner, ok := owners[ref.Kind]
	if !ok {
		return false
	}
	obj, err := owner.Get(ctx, ref.Name, &metav1.GetOptions{ResourceVersion: "0"})
	if err != nil {
		return false
	}
	_, spec := owner.Spec(obj)
	name := c.Labels[socialweb.LabelContract]
	entry := entryOf(spec, name)
	if entry == nil || entry.SecretRef != *c.Spec.SecretsRef {
		return false
	}
	gets := recipientOf(&socialweb.InfraSpec{Contracts: []socialweb.Contract{{
		BidderDIDs: c.Spec.BidderDIDs, DenyBidderDIDs: c.Spec.DenyBidderDIDs, SSHAuthorizedKeys: c.Spec.SSHAuthorizedKeys,
		UserData: c.Spec.UserData, Policy: c.Spec.Policy, PolicyArgs: c.Spec.PolicyArgs, Image: c.Spec.Image,
	}}}, "")
	if entry.Recipient == "" {
		return gets == recipientOf(spec, name)
	}
	return gets == entry.Recipient
}
