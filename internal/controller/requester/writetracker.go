package requester

import (
	"sync"

	"k8s.io/utils/lru"
)

// maxTrackedWrites limits the number of contracts whose last write is stored.
const maxTrackedWrites = 4096

// writeTracker recognizes informer events that result from this controller's own status writes.
// Such an event often arrives before the response to the write.
type writeTracker struct {
	versions *lru.Cache // Key → the resourceVersion of the status that was written last

	mu sync.Mutex // guards inFlight
	// inFlight has an entry for each write in progress. The value is the latest resourceVersion that the
	// informer delivered during the write, or "".
	inFlight map[Key]string
}

func newWriteTracker() *writeTracker {
	return &writeTracker{versions: lru.New(maxTrackedWrites), inFlight: map[Key]string{}}
}

// begin marks the start of a status write.
func (w *writeTracker) begin(k Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight[k] = ""
}

// end marks the end of a status write, and stores the resulting resourceVersion. The
// version is empty if the write failed. The method reports whether another writer changed the
// contract during the write.
func (w *writeTracker) end(k Key, version string) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if version != "" {
		w.versions.Add(k, version)
	}
	notified := w.inFlight[k]
	delete(w.inFlight, k)
	return notified != "" && notified != version
}

// is reports whether the given resourceVersion is the result of this controller's last
// write.
func (w *writeTracker) is(k Key, version string) bool {
	last, ok := w.versions.Get(k)
	return ok && last == version
}

// isNew reports whether an informer event needs a reconcile. While a write is in progress, isNew
// returns false, and end() reports the change instead.
func (w *writeTracker) isNew(k Key, version string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, writing := w.inFlight[k]; writing {
		w.inFlight[k] = version
		return false
	}
	return !w.is(k, version)
}
