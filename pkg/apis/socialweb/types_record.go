package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// DeletionPolicy controls what happens to the record when its object is deleted.
type DeletionPolicy string

const (
	// DeletionDelete deletes the record with its object.
	DeletionDelete DeletionPolicy = "Delete"
	// DeletionRetain keeps the record. The record is marked as detached and is not served until an object
	// is bound to it again.
	DeletionRetain DeletionPolicy = "Retain"
)

// SyncDirection is the direction in which the declaration was last synchronized.
type SyncDirection string

const (
	// DirectionCreated means that the record was created together with the object.
	DirectionCreated SyncDirection = "Created"
	// DirectionPushed means that an API write was applied to the record.
	DirectionPushed SyncDirection = "Pushed"
	// DirectionPulled means that the object was updated from the record.
	DirectionPulled SyncDirection = "Pulled"
	// DirectionInSync means that the record contains the declaration and the observed status, and no
	// writes are pending.
	DirectionInSync SyncDirection = "InSync"
)

// RecordBinding binds an object to a record of an atproto repository.
type RecordBinding struct {
	// repoRef names the AtprotoRepo whose repository holds the record. It is immutable while the object is
	// bound.
	RepoRef RepoReference
	// uri is the at-uri of an existing record that the object follows. The URI's authority must be
	// a DID. If this field is empty, the object has its own record, and the record key is the
	// object's name. This field is immutable once it is set.
	URI string
	// deletionPolicy controls what happens to the record when the object is deleted: Delete (the default)
	// or Retain.
	DeletionPolicy DeletionPolicy
	// eventSourceRefs is stored, but has no effect, because the AtprotoRepo selects the event source.
	EventSourceRefs *[]EventSourceReference
}

// RepoReference names an AtprotoRepo.
type RepoReference struct {
	// name of the AtprotoRepo.
	Name string
	// kind must be AtprotoRepo, if it is set.
	Kind string
	// workspace must be the logical cluster name of the object's own workspace, if it is set.
	Workspace string
}

// RecordStatus is the observed state of the object's record.
type RecordStatus struct {
	// uri is the record's at-uri.
	URI string
	// cid is the content identifier of the record that this object reflects. It is empty if the record was
	// deleted.
	CID string
	// rev is the revision of the repository at which the record was read or
	// written.
	Rev string
	// declarationHash is the hex-encoded SHA-256 hash of the declaration in canonical JSON (RFC
	// 8785). The declaration is the part of the record that you can edit through this API or at the
	// PDS.
	DeclarationHash string
	// syncedGeneration is the generation whose declaration the record has. It is absent if the record is
	// missing or invalid, or if a hold keeps it from being applied.
	SyncedGeneration int64
	// direction is the direction in which the declaration was last synchronized: Created, Pushed or
	// Pulled. It becomes InSync once no writes are pending.
	Direction SyncDirection
	// syncedAt is when direction last changed.
	SyncedAt *metav1.Time
}

// EventSourceReference names an event source of another implementation of this API.
type EventSourceReference struct {
	// kind of the event source.
	Kind string
	// name of the event source.
	Name string
	// workspace of the event source.
	Workspace string
}
