package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// InfraCollection serves the records of one repository as Infras in this workspace. It covers every
// record of the collection computer.socialweb.infra.
type InfraCollection struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec selects the records to serve.
	Spec InfraCollectionSpec
	// status reports the records that are served.
	Status InfraCollectionStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// InfraCollectionList is a list of InfraCollections.
type InfraCollectionList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []InfraCollection
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfraCollection serves the records of one repository as EphemeralInfras in this
// workspace. It covers every record of the collection computer.socialweb.ephemeralInfra.
type EphemeralInfraCollection struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec selects the records to serve.
	Spec InfraCollectionSpec
	// status reports the records that are served.
	Status InfraCollectionStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// EphemeralInfraCollectionList is a list of EphemeralInfraCollections.
type EphemeralInfraCollectionList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []EphemeralInfraCollection
}

// InfraCollectionSpec selects the records that a collection serves.
type InfraCollectionSpec struct {
	// repoRef names the AtprotoRepo whose records are served. It is immutable.
	RepoRef RepoReference
	// execution controls whether the server runs the contracts in the records. The value is Follow
	// or ObserveOnly. Defaults to Follow if the repository is writable, and to ObserveOnly
	// otherwise. To set Follow for a read-only repository, you need the RBAC verb "execute" on the
	// collection. The reason is that another account's records then request guests at your expense.
	Execution ExecutionPolicy
	// maxItems limits how many records are served, 1 to 10000. The default is 1000. The Truncated
	// condition is True if there are more records.
	MaxItems *int32
	// namePrefix begins the name of each new object, so that another account's records cannot take
	// the names of your own. For example, the prefix "bob-" serves the record web as bob-web. A
	// change applies only to records that have no object yet. The prefix has at most 63 characters,
	// and is not allowed for the default AtprotoRepo.
	NamePrefix string
	// eventSourceRefs is stored, but has no effect, because the AtprotoRepo selects the event source.
	EventSourceRefs *[]EventSourceReference
}

// InfraCollectionStatus reports the records that a collection serves.
type InfraCollectionStatus struct {
	// observedGeneration is the metadata.generation that was most recently reconciled.
	ObservedGeneration int64
	// executeGranted is true if spec.execution was set to Follow by a user who has the RBAC verb
	// "execute". Only the server writes this field.
	ExecuteGranted bool
	// items is how many of the repository's records are served in this workspace. The number
	// includes records that are served independently of this collection.
	Items int64
	// children lists the records, sorted by URI. The list is truncated to 1,000,000 bytes of JSON.
	Children []CollectionChild
	// conditions of the collection: Ready, Truncated and WorkspaceBound.
	Conditions []metav1.Condition
}

// CollectionChild is one record of a collection.
type CollectionChild struct {
	// uri is the record's at-uri.
	URI string
	// name is the name of the object that the collection serves for the record. It is empty if the
	// collection does not serve the record. The field boundBy or the field conflict then gives the
	// reason.
	Name string
	// cid is the content identifier of the record that the object reflects.
	CID string
	// boundBy names the object that is bound to the record, if that object does not belong to the
	// collection.
	BoundBy string
	// conflict is the reason why the record is not served. NameConflict means that another object
	// already uses the record's name.
	Conflict ChildConflict
}

// ChildConflict is the reason why a record of a collection is not served.
type ChildConflict string

// NameConflict means that another object already uses the record's name.
const NameConflict ChildConflict = "NameConflict"
