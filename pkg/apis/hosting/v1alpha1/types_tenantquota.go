package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TenantQuota limits the total resources of a tenant's ManagedDeployments. The name of a
// TenantQuota is the tenant's DID, as set in spec.tenant of the ManagedDeployments. A tenant
// without a TenantQuota has no limits.
type TenantQuota struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata. The name is the DID of the tenant.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec defines the tenant's limits.
	// +optional
	Spec TenantQuotaSpec `json:"spec,omitempty"`
	// status is the tenant's current usage. The server writes it.
	// +optional
	Status TenantQuotaStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TenantQuotaList is a list of TenantQuotas.
type TenantQuotaList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []TenantQuota `json:"items"`
}

// TenantQuotaSpec defines a tenant's limits.
type TenantQuotaSpec struct {
	// hard is the set of enforced limits. If you lower a limit below current usage, existing guests are
	// kept, but usage cannot increase.
	// +optional
	Hard TenantResources `json:"hard,omitempty"`
}

// TenantQuotaStatus is a tenant's current usage.
type TenantQuotaStatus struct {
	// used is the total usage of the tenant's ManagedDeployments, including those that are being deleted.
	// +optional
	Used TenantResources `json:"used,omitempty"`
}

// TenantResources are the total resources of all guests of a tenant.
type TenantResources struct {
	// guests is the number of guests. If omitted from spec.hard, it is unlimited.
	// +optional
	Guests *int32 `json:"guests,omitempty"`
	// cpu is the number of CPU cores. If spec.hard omits this field, CPU is unlimited. If spec.hard
	// sets it, every workload must specify its CPU.
	// +optional
	CPU *resource.Quantity `json:"cpu,omitempty"`
	// memory in bytes. If omitted from spec.hard, it is unlimited. If it is limited, every workload
	// must specify a value.
	// +optional
	Memory *resource.Quantity `json:"memory,omitempty"`
	// storage in bytes. If omitted from spec.hard, it is unlimited. If it is limited, every
	// workload must specify a value.
	// +optional
	Storage *resource.Quantity `json:"storage,omitempty"`
}
