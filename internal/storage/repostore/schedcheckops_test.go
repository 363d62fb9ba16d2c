package repostore

import (
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/storage"
)

var withPrefix = clientv3.WithPrefix()

// checkOp checks that a request's effects agree with its response.
func (s *schedule) checkOp(o *schedOp, states []viewState) {
	switch {
	case o.kind == "get" || o.kind == "list":
		s.checkRead(o)
		return
	case o.kind == "delete":
		s.checkDelete(o)
		return
	case o.kind == "publish" || o.kind == "sweep" || o.kind == "finalize" || isBinding[o.kind]:
		return
	}
	s.checkUpdateIsCurrent(o)
	first, inRecord := -1, s.inRecord(o)
	for i, v := range states {
		if v.obj == nil {
			continue
		}
		has := v.obj.Labels[o.id] != ""
		if has && first < 0 {
			first = i
		}
		if o.public && o.labels && v.obj.Spec.Items[o.id] != "" && !has && o.kind != "create" && o.done && o.err == nil {
			s.violation("%s is partly applied at revision %d: the view has its declaration but not its private part", o, v.revision)
		}
	}
	acked := o.done && o.err == nil
	switch {
	case o.done && definite(o.err) && (first >= 0 || inRecord):
		s.violation("%s was refused and took effect", o)
	case acked && o.public && o.kind != "create" && !inRecord && !s.plan.bindings: // With bindings, the object may have been private at the time.
		s.violation("%s was acknowledged and never reached the record", o)
	case acked && o.labels && first < 0:
		s.violation("%s was acknowledged, but its private part was never stored", o)
	}
	if !acked || !o.labels || first < 0 {
		return
	}
	if o.kind == "create" && o.id != "init" && !s.committed(o.id) {
		s.violation("%s was acknowledged, but another writer created the record", o)
	}
	if o.kind == "create" && string(states[first].obj.UID) != "uid-"+o.id {
		s.violation("%s was acknowledged, but the object has another writer's UID %s", o, states[first].obj.UID)
	}
	if o.pre != 0 && (first == 0 || states[first-1].revision != o.pre) {
		s.violation("%s was applied although its resourceVersion precondition did not match", o)
	}
	if o.obj != nil && o.obj.Labels[o.id] == "" {
		s.violation("%s returned an object without its change", o)
	}
	uid := states[first].obj.UID
	for _, v := range states[first:] {
		if v.obj != nil && v.obj.UID == uid && v.obj.Labels[o.id] == "" {
			s.violation("%s was acknowledged, and lost at revision %d", o, v.revision)
			return
		}
	}
}

// inRecord reports whether any version of the record contained the item that the request added.
func (s *schedule) inRecord(o *schedOp) bool {
	if !o.public {
		return false
	}
	for _, c := range s.repo.history() {
		items, _ := decodeRecord(c.bytes)["items"].(map[string]any)
		if items[o.id] != nil {
			return true
		}
	}
	return false
}

// committed reports whether the actor made a commit.
func (s *schedule) committed(by string) bool {
	for _, c := range s.repo.history() {
		if c.by == by {
			return true
		}
	}
	return false
}

// checkDelete checks a successful delete request. The object and the record must each have been
// absent at some point during the request.
func (s *schedule) checkDelete(o *schedOp) {
	if !o.done || o.err != nil {
		return
	}
	commits, gone := s.repo.history(), false
	there := false
	for i, c := range commits {
		if c.key == recordKey("o") {
			there = c.cid != ""
		}
		gone = gone || !there && i+1 >= o.began.commits && i < o.ended.commits
	}
	if !gone && !s.plan.bindings { // A private object has no record to delete.
		s.violation("%s was acknowledged and the record was never gone", o)
	}
	last, shown := false, false
	n := 0
	for _, c := range s.history {
		n++
		if c.name == "o" {
			last = c.value != nil
		}
		shown = shown || !last && n >= o.began.states && n <= o.ended.states
	}
	if !shown {
		s.violation("%s was acknowledged and the object was never gone", o)
	}
}

// checkRead checks that a consistent read returns a state that the record had during the read. The
// read must never return an older state, and must never report an outage as NotFound.
func (s *schedule) checkRead(o *schedOp) {
	if !o.done {
		return
	}
	if o.err != nil && !storage.IsNotFound(o.err) {
		if stalled := o.took >= schedCheckTimeout; s.plan.faults == 0 && !apierrors.IsTimeout(o.err) && s.restarts == 0 && !stalled {
			s.violation("%s: the read failed without an injected fault", o)
		}
		return
	}
	var obj *widget
	if o.err == nil {
		obj = o.obj
	}
	if !s.wasCurrent(o, obj) {
		s.violation("%s shows a state older than the read (%d to %d)", o, o.began.commits, o.ended.commits)
	}
	for _, w := range s.ops {
		if obj != nil && w.done && w.err == nil && w.labels && w.ended.states <= o.began.states && w.obj != nil && w.obj.UID == obj.UID && obj.Labels[w.id] == "" {
			s.violation("%s does not include the earlier write %s", o, w)
		}
	}
}

// checkUpdateIsCurrent checks invariant I8: the response to an update, or the object that it has
// refused, shows a state that the record had during the update.
func (s *schedule) checkUpdateIsCurrent(o *schedOp) {
	if !o.done || o.base == nil || o.trustsView() {
		return
	}
	if len(o.warnings.all) > 0 {
		if s.plan.faults == 0 && s.jumped < schedCheckTimeout && o.took < schedCheckTimeout {
			s.violation("%s warns of an outage without an injected fault: %q", o, o.warnings.all)
		}
		return
	}
	if o.err == nil && !s.wasCurrent(o, o.obj) || errors.Is(o.err, errRefused) && !s.wasCurrent(o, o.base) {
		s.violation("%s is based on a state older than the update (%d to %d)", o, o.began.commits, o.ended.commits)
	}
}

// wasCurrent reports whether obj, which is nil if it does not exist, matched the record at some
// point during a request.
func (s *schedule) wasCurrent(o *schedOp, obj *widget) bool {
	commits := s.repo.history()
	key := recordKey("o")
	var rec map[string]any
	ok := obj == nil && o.began.commits == 0
	for i := 0; i <= len(commits) && i <= o.ended.commits && !ok; i++ {
		if i > 0 && commits[i-1].key == key {
			rec = decodeRecord(commits[i-1].bytes)
		}
		if i < o.began.commits {
			continue
		}
		switch {
		case s.plan.bindings && (obj == nil || obj.Status.Record == nil):
			ok = true // The object is private, or its record is detached.
		case obj == nil:
			ok = rec == nil || s.plan.collection == 1 // The collection may have been full.
		case obj.DeletionTimestamp != nil && rec == nil, obj.DeletionTimestamp != nil && s.plan.finalizer:
			ok = true // The declaration is frozen.
		case rec != nil && !valid(rec):
			ok = true // The object keeps its last valid declaration.
		default:
			ok = rec != nil && declares(obj, rec)
		}
	}
	return ok
}
