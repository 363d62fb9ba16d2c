package repostore

import (
	"context"
	"math"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// This file adds collections and quotas to schedules. In a schedule with a collection, the
// repository is not the default, and the collection serves the repository's records. If the object
// "o" is created through the API, it is not a child of the collection.

// full reports whether the collection or the workspace has reached its limit.
func (s *schedule) full() bool {
	n := 0
	for _, name := range []string{"o", "p"} {
		if obj, _ := s.replicas[0].storedView(name); obj != nil {
			n++
		}
	}
	limit := s.plan.collection
	if s.plan.quota > 0 && (limit == 0 || s.plan.quota < limit) {
		limit = s.plan.quota
	}
	return limit > 0 && n >= limit
}

// schedQuota is a workspace quota that is exact across both replicas.
type schedQuota struct {
	*sched
	limit int
}

// usedLocked counts the objects that exist or are being created. It does not count the object with
// the given name.
func (r *schedQuota) usedLocked(except string) int {
	there := map[string]bool{}
	for _, c := range r.history {
		there[c.name] = c.value != nil
	}
	for name, n := range r.taking {
		there[name] = there[name] || n > 0
	}
	there[except], there[""] = false, false
	n := 0
	for _, is := range there {
		if is {
			n++
		}
	}
	return n
}

// Free implements Quota.
func (r *schedQuota) Free(context.Context, string) (int, int64, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(0, r.limit-r.usedLocked("")), math.MaxInt64, true, nil
}

// Take implements Quota.
func (r *schedQuota) Take(_ context.Context, key string, _ int) (func(int64), bool, error) {
	name := path.Base(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.usedLocked(name) >= r.limit {
		return nil, false, nil
	}
	if r.taking == nil {
		r.taking = map[string]int{}
	}
	r.taking[name]++
	return func(int64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.taking[name]--
	}, true, nil
}

// checkChildren checks that an object is a child of the collection if and only if it was created
// from a record. It also checks that creating a child never exceeded a limit.
func (s *schedule) checkChildren() {
	there := map[string]bool{}
	for _, c := range s.history {
		if c.value == nil {
			delete(there, c.name)
			continue
		}
		before := there[c.name]
		there[c.name] = true
		_, b, err := objectdb.OpenStamp(c.value)
		if err != nil || before {
			continue
		}
		obj, err := runtime.Decode(widgetCodec, b)
		if err != nil {
			continue // checkStates reports the error.
		}
		w := obj.(*widget)
		owner, created := metav1.GetControllerOf(w), strings.HasPrefix(string(w.UID), "uid-")
		if s.plan.quota > 0 && !created && len(there) > s.plan.quota {
			s.violation("%s was created although the workspace was full", c.name)
		}
		switch {
		case s.plan.collection == 0 || created:
			if owner != nil {
				s.violation("%s was created by the API and is the child of %s", c.name, owner.Name)
			}
		case owner == nil || owner.UID != s.collection.Owner.UID || w.Labels[s.collection.Label] == "":
			s.violation("%s was created from a record but is not a child of the collection", c.name)
		case len(there) > s.plan.collection:
			s.violation("%s was created although the collection was full", c.name)
		}
	}
}
