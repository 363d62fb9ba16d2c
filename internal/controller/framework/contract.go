package framework

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// statusTimeout limits a write of the status, because a fence or a revocation waits for the next reconcile.
const statusTimeout = 10 * time.Second

// ContractKey identifies a ComputeContract in an informer's cache.
type ContractKey cache.ObjectName

// GetKind returns the kind of the object, for logging.
func (ContractKey) GetKind() string { return "ComputeContract" }

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k ContractKey) GetNamespace() string { return k.Namespace }

// GetName implements klog.KMetadata.
func (k ContractKey) GetName() string { return k.Name }

// UpdateContractStatus writes the status of a copy of a cached ComputeContract. It modifies the copy.
func (c *Clients) UpdateContractStatus(ctx context.Context, cc *v1alpha1.ComputeContract, fieldManager string) error {
	api, err := c.Socialweb(WorkspaceOf(cc))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	cc.ObjectMeta = WithoutNamespace(cc.ObjectMeta)
	_, err = api.ComputeContracts().UpdateStatus(ctx, cc, metav1.UpdateOptions{FieldManager: fieldManager})
	return err
}

// indexOwner finds ComputeContracts by their workspace and the UID of their controller.
const indexOwner = "owner"

func byOwner(o any) ([]string, error) {
	c := o.(*v1alpha1.ComputeContract)
	if owner := v1alpha1.ControllerOf(c); owner != nil {
		return []string{c.Namespace + "/" + string(owner.UID)}, nil
	}
	return nil, nil
}

// OwnedBy returns the ComputeContracts of an owner. The informer is that of Informers.ComputeContracts.
func OwnedBy(contracts cache.SharedIndexInformer, workspace string, owner types.UID) []*v1alpha1.ComputeContract {
	return ByIndex[*v1alpha1.ComputeContract](contracts, indexOwner, workspace+"/"+string(owner))
}

// Siblings returns the ComputeContracts that have the same owner as c, including the cached version of c.
func Siblings(contracts cache.SharedIndexInformer, workspace string, c *v1alpha1.ComputeContract) []*v1alpha1.ComputeContract {
	if owner := v1alpha1.ControllerOf(c); owner != nil {
		return OwnedBy(contracts, workspace, owner.UID)
	}
	return nil
}
