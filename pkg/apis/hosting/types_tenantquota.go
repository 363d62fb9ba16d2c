package hosting

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TenantQuota limits the total resources of a tenant's ManagedDeployments. The name of a
// TenantQuota is the tenant's DID, as set in spec.tenant of the ManagedDeployments. A tenant
// without a TenantQuota has no limits.
type TenantQuota struct {
	metav1.TypeMeta
	// Standard object's metadata. The name is the DID of the tenant.
	metav1.ObjectMeta
	// spec defines the tenant's limits.
	Spec TenantQuotaSpec
	// status is the tenant's current usage. The server writes it.
	Status TenantQuotaStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TenantQuotaList is a list of TenantQuotas.
type TenantQuotaList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []TenantQuota
}

// TenantQuotaSpec defines a tenant's limits.
type TenantQuotaSpec struct {
	// hard is the set of enforced limits. If you lower a limit below current usage, existing guests are
	// kept, but usage cannot increase.
	Hard TenantResources
}

// TenantQuotaStatus is a tenant's current usage.
type TenantQuotaStatus struct {
	// used is the total usage of the tenant's ManagedDeployments, including those that are being deleted.
	Used TenantResources
}

// TenantResources are the total resources of all guests of a tenant.
type TenantResources struct {
	// guests is the number of guests. If omitted from spec.hard, it is unlimited.
	Guests *int32
	// cpu is the number of CPU cores. If spec.hard omits this field, CPU is unlimited. If spec.hard
	// sets it, every workload must specify its CPU.
	CPU *resource.Quantity
	// memory in bytes. If omitted from spec.hard, it is unlimited. If it is limited, every workload
	// must specify a value.
	Memory *resource.Quantity
	// storage in bytes. If omitted from spec.hard, it is unlimited. If it is limited, every
	// workload must specify a value.
	Storage *resource.Quantity
}
