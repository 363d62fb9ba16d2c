package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// DeploymentPhase sums up the phases of a deployment's contracts.
// +enum
type DeploymentPhase string

const (
	// PhaseStaged says that every contract is staged.
	PhaseStaged DeploymentPhase = "Staged"
	// PhaseDeploying says that a bidder is being looked for, for one contract at
	// least.
	PhaseDeploying DeploymentPhase = "Deploying"
	// PhaseDeployed says that a contract is deployed, and of those that are requested
	// none is looked for and none has failed.
	PhaseDeployed DeploymentPhase = "Deployed"
	// PhaseReleasing says that contracts are being given back.
	PhaseReleasing DeploymentPhase = "Releasing"
	// PhaseReleased says that every contract was given back.
	PhaseReleased DeploymentPhase = "Released"
	// PhaseDegraded says that one contract at least failed.
	PhaseDegraded DeploymentPhase = "Degraded"
	// PhaseEnding says that an EphemeralInfra came to its end and gives its
	// contracts back.
	PhaseEnding DeploymentPhase = "Ending"
	// PhaseDeleting says that the object is being deleted and gives its contracts
	// back first.
	PhaseDeleting DeploymentPhase = "Deleting"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// Infra is a deployment: a set of contracts for compute that are declared,
// requested and released together. Its declaration is a record of the collection
// computer.socialweb.infra, which either side may edit.
type Infra struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec is what is wanted. Its description and contracts are the declaration
	// and are published in the record.
	// +optional
	Spec InfraSpec `json:"spec,omitempty"`
	// status is what was observed. Its phase and contracts are published in the
	// record.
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
	// items of the list.
	Items []Infra `json:"items"`
}

// InfraSpec is what is wanted of a deployment.
type InfraSpec struct {
	// description for people, at most 4096 bytes. Published in the record.
	// +optional
	Description string `json:"description,omitempty"`
	// contracts of the deployment, at most 128, with unique names. Published in
	// the record. They are merged and owned by name. Together with the description
	// they may take 400,000 bytes of JSON.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Contracts []Contract `json:"contracts,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// secrets name a Secret for each contract that needs one. They are never
	// published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Secrets []ContractSecret `json:"secrets,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// record binds the object to a record. Absent at creation: the workspace's
	// default repository, if there is one. Removing it later unbinds the object:
	// the record stays, and the object lives on without it. So does null at creation:
	// the object is private.
	// +optional
	Record *RecordBinding `json:"record,omitempty"`
	// private says that the object has no record. Set later it deletes the record, unless
	// that is to be retained. Guests are asked for in public all the same.
	// The server sets it on each object without one, so that the object stays private
	// wherever it is made again. Binding it to a record ends it.
	// +optional
	Private *bool `json:"private,omitempty"`
	// replaceUnreachableAfterSeconds replaces a guest that has been unreachable for this
	// long, 60 to 31536000, if its contract sets replace to OnFailure or OnChange. This
	// deletes the guest's disk, even if the fault is in the requester's network. If absent,
	// unreachable guests are kept. Not published.
	// +optional
	ReplaceUnreachableAfterSeconds *int32 `json:"replaceUnreachableAfterSeconds,omitempty"`
}

// InfraStatus is what was observed of a deployment.
type InfraStatus struct {
	// observedGeneration is the metadata.generation that the controller acted on
	// last.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// phase sums up the contracts: Staged, Deploying, Deployed, Releasing,
	// Released, Degraded, Ending or Deleting. Published in the record.
	// +optional
	Phase DeploymentPhase `json:"phase,omitempty"`
	// contracts is what became of each contract. Published in the record.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Contracts []ContractStatus `json:"contracts,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// requests are the ComputeContracts that stand for the contracts. Not published.
	// +optional
	// +patchMergeKey=contract
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=contract
	Requests []ContractRequest `json:"requests,omitempty" patchStrategy:"merge" patchMergeKey:"contract"`
	// replacements are ComputeContracts beside those, of contracts that are being replaced: the
	// next one until its guest is ready, then the one of before, superseded, until it is gone.
	// Not published.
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
	// conditions of the object: Ready, RecordValid, SyncConflict and
	// StatusContested among others.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
	// record is what the server knows of the object's record. Only the server
	// writes it.
	// +optional
	Record *RecordStatus `json:"record,omitempty"`
	// requestedSince maps each requested contract to the revision of the repository at
	// which the current request began. Finished awards for earlier revisions belong to
	// earlier requests. Only the server writes this field.
	// +optional
	RequestedSince map[string]string `json:"requestedSince,omitempty"`
}
