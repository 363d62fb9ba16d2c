package recordmap

import "k8s.io/apimachinery/pkg/runtime"

// Indexed is a Mapper whose collection can contain an index record. Other software maintains that
// record. The storage layer does not serve, overwrite or delete it.
type Indexed interface {
	// IsIndexKey reports whether the record with this key can be an index.
	IsIndexKey(rkey string) bool
	// IsIndex reports whether a record is an index. Call it only if IsIndexKey returns true for the
	// record's key.
	IsIndex(record map[string]any) bool
}

// Releaser is a Mapper whose declarations can release guests.
type Releaser interface {
	// Releases reports whether the update requests the release of a guest. Such an update may
	// spend the account's reserved write points.
	Releases(old, updated runtime.Object) bool
}

// Transitioner is a Mapper whose objects pass through phases that usually end within seconds.
type Transitioner interface {
	// InTransition reports whether obj is in a short-lived phase. The status of such an object is
	// published only if the object stays in that phase.
	InTransition(obj runtime.Object) bool
}

// Concluder is a Mapper that updates an object's status before the object's record is detached.
// Without that update, the record would keep listing guests that have ended.
type Concluder interface {
	// Conclude sets obj's final status, which stays in the record after the record is detached. It
	// returns true if that status may report the end of a guest. The caller must then publish the
	// status before it detaches the record.
	Conclude(obj runtime.Object) bool
}

// StatusFollower is a Mapper whose objects can show a status that another writer published.
type StatusFollower interface {
	// FollowStatus copies the relevant part of a record's status to obj, and reports whether it
	// copied anything. The argument "observer" is true if another installation is the executor. The
	// argument "unseen" is true if the status was written while this store was not watching the
	// record.
	FollowStatus(record map[string]any, obj runtime.Object, observer, unseen bool) bool
}

// Pruner is an optional interface of a Mapper whose kind has gained a field. An earlier release
// stored that field in the remainder.
type Pruner interface {
	// Prune removes the values that obj now declares itself from the remainder. It reports whether
	// it changed the remainder.
	Prune(obj runtime.Object, remainder map[string]any) bool
}

// Chooser is a Mapper whose users choose what they publish. It decides about an object that names
// no repository, and is not private.
type Chooser interface {
	// CheckDefault returns an API error if obj must not be published in the default repository.
	CheckDefault(obj runtime.Object) error
	// RequiresRecord reports whether the user has asked for a record.
	RequiresRecord(obj runtime.Object) bool
}
