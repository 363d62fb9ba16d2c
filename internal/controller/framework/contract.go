package framework

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
