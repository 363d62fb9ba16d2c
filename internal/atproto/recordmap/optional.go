package recordmap

import "k8s.io/apimachinery/pkg/runtime"

// Indexed is a Mapper whose collection can contain an index that other software maintains. The
// storage does not serve, overwrite or delete an index.
type Indexed interface {
	// IsIndexKey reports whether the record with this key can be an index.
	IsIndexKey(rkey string) bool
	// IsIndex reports whether a record with such a key is an index.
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
	// InTransition reports whether obj is in such a phase. Its status is then published only if the phase lasts.
	InTransition(obj runtime.Object) bool
}

// Concluder is a Mapper that updates an object's status before its record is detached, so that the
// record does not keep listing guests that have ended.
type Concluder interface {
	// Conclude gives obj the status that its detached record keeps. It reports whether that status
	// may contain the end of a guest, and must therefore be published first.
	Conclude(obj runtime.Object) bool
}

// StatusFollower is a Mapper whose objects can show a status that another writer published.
type StatusFollower interface {
	// FollowStatus copies the relevant part of a record's status to obj, and reports whether it
	// copied anything. observer is true if another installation is the executor. unseen is true
	// if the status was written while this store was not watching the record.
	FollowStatus(record map[string]any, obj runtime.Object, observer, unseen bool) bool
}
