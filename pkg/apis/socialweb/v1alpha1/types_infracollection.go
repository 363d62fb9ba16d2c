package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// InfraCollection serves the records of one repository as Infras in this workspace. It covers every
// record of the collection computer.socialweb.infra.
type InfraCollection struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec selects the records to serve.
	// +optional
	Spec InfraCollectionSpec `json:"spec,omitempty"`
	// status reports the records that are served.
	// +optional
	Status InfraCollectionStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// InfraCollectionList is a list of InfraCollections.
type InfraCollectionList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []InfraCollection `json:"items"`
}

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfraCollection serves the records of one repository as EphemeralInfras in this
// workspace. It covers every record of the collection computer.socialweb.ephemeralInfra.
type EphemeralInfraCollection struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec selects the records to serve.
	// +optional
	Spec InfraCollectionSpec `json:"spec,omitempty"`
	// status reports the records that are served.
	// +optional
	Status InfraCollectionStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfraCollectionList is a list of EphemeralInfraCollections.
type EphemeralInfraCollectionList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []EphemeralInfraCollection `json:"items"`
}

// InfraCollectionSpec selects the records that a collection serves.
type InfraCollectionSpec struct {
	// repoRef names the AtprotoRepo whose records are served. It is immutable.
	// +required
	RepoRef RepoReference `json:"repoRef"`
	// execution controls whether the server runs the contracts in the records. The value is Follow
	// or ObserveOnly. Defaults to Follow if the repository is writable, and to ObserveOnly
	// otherwise. To set Follow for a read-only repository, you need the RBAC verb "execute" on the
	// collection. The reason is that another account's records then request guests at your expense.
	// +optional
	Execution ExecutionPolicy `json:"execution,omitempty"`
	// maxItems limits how many records are served, 1 to 10000. The default is 1000. The Truncated
	// condition is True if there are more records.
	// +optional
	// +default=1000
	MaxItems *int32 `json:"maxItems,omitempty"`
	// namePrefix begins the name of each new object, so that another account's records cannot take
	// the names of your own. For example, the prefix "bob-" serves the record web as bob-web. A
	// change applies only to records that have no object yet. The prefix has at most 63 characters,
	// and is not allowed for the default AtprotoRepo.
	// +optional
	NamePrefix string `json:"namePrefix,omitempty"`
	// eventSourceRefs is stored, but has no effect, because the AtprotoRepo selects the event source.
	// +optional
	// +listType=atomic
	EventSourceRefs *[]EventSourceReference `json:"eventSourceRefs,omitempty"`
}

// InfraCollectionStatus reports the records that a collection serves.
type InfraCollectionStatus struct {
	// observedGeneration is the metadata.generation that was most recently reconciled.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// executeGranted is true if spec.execution was set to Follow by a user who has the RBAC verb
	// "execute". Only the server writes this field.
	// +optional
	ExecuteGranted bool `json:"executeGranted,omitempty"`
	// items is how many of the repository's records are served in this workspace. The number
	// includes records that are served independently of this collection.
	// +optional
	Items int64 `json:"items,omitempty"`
	// children lists the records, sorted by URI. The list is truncated to 1,000,000 bytes of JSON.
	// +optional
	// +listType=atomic
	Children []CollectionChild `json:"children,omitempty"`
	// conditions of the collection: Ready, Truncated and WorkspaceBound.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
}

// CollectionChild is one record of a collection.
type CollectionChild struct {
	// uri is the record's at-uri.
	// +required
	URI string `json:"uri"`
	// name is the name of the object that the collection serves for the record. It is empty if the
	// collection does not serve the record. The field boundBy or the field conflict then gives the
	// reason.
	// +optional
	Name string `json:"name,omitempty"`
	// cid is the content identifier of the record that the object reflects.
	// +optional
	CID string `json:"cid,omitempty"`
	// boundBy names the object that is bound to the record, if that object does not belong to the
	// collection.
	// +optional
	BoundBy string `json:"boundBy,omitempty"`
	// conflict is the reason why the record is not served. NameConflict means that another object
	// already uses the record's name.
	// +optional
	Conflict ChildConflict `json:"conflict,omitempty"`
}

// ChildConflict is the reason why a record of a collection is not served.
// +enum
type ChildConflict string

// NameConflict means that another object already uses the record's name.
const NameConflict ChildConflict = "NameConflict"
