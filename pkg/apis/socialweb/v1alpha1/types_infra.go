package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// DeploymentPhase summarizes the phases of a deployment's contracts.
// +enum
type DeploymentPhase string

const (
	// PhaseStaged means that every contract is staged.
	PhaseStaged DeploymentPhase = "Staged"
	// PhaseDeploying means that at least one contract is waiting for a bidder.
	PhaseDeploying DeploymentPhase = "Deploying"
	// PhaseDeployed means that at least one contract is deployed, and no requested contract has failed or
	// is waiting for a bidder.
	PhaseDeployed DeploymentPhase = "Deployed"
	// PhaseReleasing means that contracts are being released.
	PhaseReleasing DeploymentPhase = "Releasing"
	// PhaseReleased means that every contract was released.
	PhaseReleased DeploymentPhase = "Released"
	// PhaseDegraded means that at least one contract failed.
	PhaseDegraded DeploymentPhase = "Degraded"
	// PhaseEnding means that an EphemeralInfra has ended and its contracts are being released.
	PhaseEnding DeploymentPhase = "Ending"
	// PhaseDeleting means that the object will be deleted once its contracts are released.
	PhaseDeleting DeploymentPhase = "Deleting"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// Infra is a deployment: a set of compute contracts that are declared, requested and released
// together. Its declaration is a record of the collection computer.socialweb.infra, which you can edit
// through this API or at the PDS.
type Infra struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec is the desired state. Its description and contracts are the declaration and are published in
	// the record.
	// +optional
	Spec InfraSpec `json:"spec,omitempty"`
	// status is the observed state. Its phase and contracts are published in the record.
	// +optional
	Status InfraStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// InfraList is a list of Infras.
type InfraList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []Infra `json:"items"`
}

// InfraSpec is the desired state of a deployment.
type InfraSpec struct {
	// description is a human-readable description, at most 4096 bytes. Published in the record.
	// +optional
	Description string `json:"description,omitempty"`
	// contracts lists up to 128 contracts with unique names. The list is published in the record.
	// Server-side apply uses the names to merge contracts and to track their ownership. The
	// contracts and description together are limited to 400,000 bytes of JSON.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Contracts []Contract `json:"contracts,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// secrets names a Secret for each contract that needs one. This field is never published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Secrets []ContractSecret `json:"secrets,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// record binds the object to a record. If you omit this field at creation, the object uses the
	// workspace's default repository, if one exists. An explicit null at creation makes the object
	// private. If you remove the field later, the object is unbound, but neither the object nor the
	// record is deleted.
	// +optional
	Record *RecordBinding `json:"record,omitempty"`
	// private is true if the object has no record, and false if you have chosen to publish its
	// scripts. Without that choice, the server refuses to write the first userData or data.prepare to
	// a record. Naming a record at creation, or binding a private object, sets the field to false.
	// Setting it to true on an existing object deletes the record, unless the deletion policy is
	// Retain. Requests for guests are still public. The server sets the field to true on every
	// object without a record, so that the object remains private wherever you recreate it.
	// +optional
	Private *bool `json:"private,omitempty"`
	// replaceUnreachableAfterSeconds is how many seconds a guest may be unreachable before it is
	// replaced. The range is 60 to 31536000. This field applies only to contracts whose replace
	// policy is OnFailure or OnChange. Replacement ends the guest, even if the fault is in the
	// requester's network. If this field is absent, unreachable guests are kept. Not published.
	// +optional
	ReplaceUnreachableAfterSeconds *int32 `json:"replaceUnreachableAfterSeconds,omitempty"`
	// backups has an entry for each contract with data. Without its entry, such a contract gets no
	// guest. Only an Infra supports this field. It is never published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Backups []ContractBackup `json:"backups,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// routes gives DNS names to HTTP services in the guests, at most 32. To change a route, you need
	// the verb create on the ssh subresource of the guest's ComputeContract. This field is never
	// published, and a change does not affect the guests.
	// +optional
	// +patchMergeKey=host
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=host
	Routes []Route `json:"routes,omitempty" patchStrategy:"merge" patchMergeKey:"host"`
	// checks lists up to 128 tests of the services in the guests, at most 8 for each contract. A guest
	// is Ready only while its checks pass, but a failing check never ends, restarts or replaces it. To
	// change a check, you need the same permission as for a route. This field is never published.
	// +optional
	// +listType=atomic
	Checks []Check `json:"checks,omitempty"`
	// connections lists up to 128 private connections between the guests. To change them, you need the
	// same permission as for a route. This field is never published, and a change replaces no guest.
	// +optional
	// +listType=atomic
	Connections []Connection `json:"connections,omitempty"`
	// approvals records who may receive new SSH keys, connections and Secrets. The server maintains it, so
	// omit it from your manifests. This field is never published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Approvals []ContractApproval `json:"approvals,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// tcpRoutes opens up to 32 TCP ports of the gateway to everyone, for services that do not speak HTTP.
	// To change them, you need the same permission as for a route. This field is never published, and a
	// change does not affect the guests.
	// +optional
	// +patchMergeKey=listen
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=listen
	TCPRoutes []TCPRoute `json:"tcpRoutes,omitempty" patchStrategy:"merge" patchMergeKey:"listen"`
}

// InfraStatus is the observed state of a deployment.
type InfraStatus struct {
	// observedGeneration is the metadata.generation that the controller most recently reconciled.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// phase summarizes the contracts: Staged, Deploying, Deployed, Releasing, Released, Degraded, Ending
	// or Deleting. Published in the record.
	// +optional
	Phase DeploymentPhase `json:"phase,omitempty"`
	// contracts is the observed state of each contract. Published in the record.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Contracts []ContractStatus `json:"contracts,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// requests lists the ComputeContract of each contract. Not published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Requests []ContractRequest `json:"requests,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// replacements has an entry for each contract whose guest is being replaced. Such a contract
	// has two ComputeContracts. Until the new guest is ready, the entry refers to the new
	// ComputeContract. It then refers to the old ComputeContract until that object is deleted. Not
	// published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Replacements []ContractRequest `json:"replacements,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// guests lists the endpoints of each contract that has a guest. Not published.
	// +optional
	// +listType=atomic
	Guests []ContractGuest `json:"guests,omitempty"`
	// conditions of the object, including Ready, RecordValid, SyncConflict and StatusContested.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
	// record is the observed state of the object's record. Only the server writes it.
	// +optional
	Record *RecordStatus `json:"record,omitempty"`
	// requestedSince maps each requested contract to a revision of the repository. The contract's
	// current request began at that revision. If a finished award names an earlier revision, the
	// award belongs to an earlier request. Only the server writes this field.
	// +optional
	RequestedSince map[string]string `json:"requestedSince,omitempty"`
	// data lists the recent backups of each contract, at most 1024 in total. An entry outlives the
	// contract's guests. Not published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Data []ContractDataStatus `json:"data,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// gatewayURL is the URL pattern of the routes, in which * stands for a name. It is "https://*"
	// behind a proxy, and "http://*.localhost:PORT" on a development server. It is empty if the
	// installation runs no gateway. Not published.
	// +optional
	GatewayURL string `json:"gatewayURL,omitempty"`
	// states describes the guest of each contract. Not published.
	// +optional
	// +listType=atomic
	States []GuestStatus `json:"states,omitempty"`
	// losses lists up to 128 guests that were lost in the last seven days. Not published.
	// +optional
	// +listType=atomic
	Losses []GuestLoss `json:"losses,omitempty"`
	// refusedAction is the controller's action that the condition ContractsAdmitted describes. Not published.
	// +optional
	RefusedAction string `json:"refusedAction,omitempty"`
	// routedSince maps the host of each route to the time at which the deployment gained it. The key of
	// a TCP route is its port, as in "TCP/2222". A route without an entry is older than all routes that have one.
	// Only the server writes this field. Not published.
	// +optional
	RoutedSince map[string]metav1.MicroTime `json:"routedSince,omitempty"`
	// tcpRoutes says for each entry of spec.tcpRoutes whether the gateway listens at its port. Not published.
	// +optional
	// +listType=atomic
	TCPRoutes []TCPRouteStatus `json:"tcpRoutes,omitempty"`
}
