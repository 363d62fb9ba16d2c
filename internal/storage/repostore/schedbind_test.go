package repostore

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// This file adds operations that change bindings to the simulated schedules. A schedule can unbind
// the object "o" from its record, and bind the object again with or without a URI. While the record
// is unbound, another object, "f", can bind to it.

// isBinding is the set of operations that change only a binding.
var isBinding = map[string]bool{"follow": true, "unfollow": true, "unbind": true, "hide": true, "bind": true, "bind to": true}

// rebind changes the binding of the object "o".
func (s *schedule) rebind(r *schedReplica, o *schedOp) (*widget, error) {
	return r.update(r.actx(o.id), "o", "", func(w *widget) error {
		switch bound := w.Spec.Record.Repo != ""; {
		case o.kind == "unbind":
			w.Spec.Record = widgetBinding{}
		case o.kind == "hide" && bound:
			w.Spec.Record = widgetBinding{Private: true}
		case o.kind == "bind" && !bound:
			w.Spec.Record = widgetBinding{Repo: testRepo}
		case o.kind == "bind to" && !bound:
			w.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf("o")}
		}
		return nil
	})
}

// checkBindings checks that each record ends in one of these states:
//   - It is bound to exactly one object. The record's identity in etcd and the object's stamp agree
//     on this binding.
//   - It is detached.
//   - It has no object yet, because its name is taken or a limit has been reached.
func (s *schedule) checkBindings() {
	if s.dropped {
		return // After dropped events, the final list has updated the views, but deferred records have not been retried.
	}
	shownBy := map[string][]string{}
	for _, name := range sets.List(sets.New("o", "p", "f", s.plan.prefix+"o", s.plan.prefix+"p")) {
		if obj, st := s.replicas[0].storedView(name); obj != nil && st.Bound() {
			shownBy[st.URI] = append(shownBy[st.URI], name)
		}
	}
	for _, name := range []string{"o", "p"} {
		key, uri := recordKey(name), recordURIOf(name)
		id := s.etcdValue(fmt.Sprintf("/uids/%s/%s/%s/%s", widgetResource.Resource, s.ws, testDID, name))
		detached := s.etcdValue(fmt.Sprintf("/detached/%s/%s/%s/%s", widgetResource.Resource, s.ws, testDID, name)) != nil
		by, rec := shownBy[uri], s.repo.value(key)
		taken, st := s.replicas[0].storedView(name)
		switch {
		case len(by) > 1:
			s.violation("record %s is served by %v", name, by)
		case len(by) == 1 && id == nil:
			s.violation("record %s is served by %s and has no identity", name, by)
		case len(by) == 0 && id != nil:
			s.violation("record %s has the identity %s and no object", name, id)
		case len(by) == 1 && detached:
			s.violation("record %s is served by %s and detached", name, by)
		case len(by) == 0 && rec != nil && !detached && (taken == nil || st.URI == uri) && !s.full():
			s.violation("record %s has no object and is not detached", name)
		}
		if len(by) != 1 {
			continue
		}
		obj, st := s.replicas[0].storedView(by[0])
		switch {
		case decoded(id).Name != by[0]:
			s.violation("record %s is served by %s, its identity is %s", name, by, id)
		case rec == nil && !st.Orphaned():
			s.violation("record %s is gone and served by %s", name, by)
		case rec != nil && !st.Orphaned() && valid(rec) && !declares(obj, rec):
			s.violation("record %s does not match its object %s", name, by)
		}
	}
}

func decoded(id []byte) *objectdb.Identity {
	d, err := objectdb.DecodeIdentity(id)
	if err != nil {
		return &objectdb.Identity{Name: err.Error()}
	}
	return d
}

// etcdValue returns the value of a key below this schedule's prefix, or nil if the key does not
// exist.
func (s *schedule) etcdValue(key string) []byte {
	resp, err := s.etcd.Get(outside, s.prefix+key, clientv3.WithLimit(1))
	if err != nil || len(resp.Kvs) == 0 {
		return nil
	}
	return resp.Kvs[0].Value
}
