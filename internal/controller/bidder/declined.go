package bidder

import (
	"slices"
	"sync"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// maxDeclined limits the declined requests stored per offer, because any account can send requests.
const maxDeclined = 256

// declinedRequests stores the requests on which an offer did not bid. These requests are enqueued
// again when the offer changes or a guest is deleted. They are kept only in memory, because a
// restart resyncs all requests. The zero value is ready to use.
type declinedRequests struct {
	mu sync.Mutex // guards of
	of map[Key]*declinedByOffer
}

// declinedByOffer is the state for one offer.
type declinedByOffer struct {
	requests map[Key]bool
	// changes counts the events that may have made a bid possible.
	changes int
	// generation, paused, platforms and guests are the values that the offer's last reconcile observed.
	generation int64
	paused     bool
	platforms  []v1alpha1.ImagePlatform
	guests     map[string]bool
}

func (t *declinedRequests) lockedOf(k Key) *declinedByOffer {
	offer := Key{Workspace: k.Workspace, Offer: k.Offer}
	if t.of == nil {
		t.of = map[Key]*declinedByOffer{}
	}
	if t.of[offer] == nil {
		t.of[offer] = &declinedByOffer{requests: map[Key]bool{}}
	}
	return t.of[offer]
}

// version returns the offer's change counter. Read the counter before observing a request, and pass
// it to the add method.
func (t *declinedRequests) version(k Key) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lockedOf(k).changes
}

// add stores a declined request. It returns false if the offer's change counter no longer has the
// given value.
func (t *declinedRequests) add(k Key, since int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.lockedOf(k)
	if o.changes == since && len(o.requests) < maxDeclined {
		o.requests[k] = true
	}
	return o.changes == since
}

// changed increments the offer's change counter, and returns the requests to enqueue.
func (t *declinedRequests) changed(k Key) []Key {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lockedOf(k).take()
}

// observe checks whether a bid may have become possible, and if so, returns the declined requests
// to enqueue. A bid may become possible when the offer's generation or platforms change, a guest
// disappears, or the provider recovers.
func (t *declinedRequests) observe(k Key, o *v1alpha1.ComputeOffer, guests []*v1alpha1.ManagedDeployment) []Key {
	t.mu.Lock()
	defer t.mu.Unlock()
	of, are := t.lockedOf(k), make(map[string]bool, len(guests))
	left := 0
	for _, g := range guests {
		are[g.Name] = true
		if of.guests[g.Name] {
			left++
		}
	}
	paused := unavailableReason(o) != ""
	same := of.generation == o.Generation && left == len(of.guests) && of.paused == paused && slices.Equal(of.platforms, o.Status.Platforms)
	of.generation, of.paused, of.platforms, of.guests = o.Generation, paused, o.Status.Platforms, are
	if same {
		return nil
	}
	return of.take()
}

// forget drops the state of a deleted offer.
func (t *declinedRequests) forget(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.of, k)
}

func (o *declinedByOffer) take() []Key {
	o.changes++
	out := make([]Key, 0, len(o.requests))
	for k := range o.requests {
		out = append(out, k)
	}
	clear(o.requests)
	return out
}
