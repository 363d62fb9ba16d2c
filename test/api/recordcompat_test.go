package api

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const ownerTime = "2026-01-02T03:04:05.678Z"

func indexRecord() record {
	return record{"$type": infraCollection, "createdAt": ownerTime, "index": record{"updatedAt": ownerTime}}
}

func TestIndexIsNotADeployment(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	cid := e.account.put(t, "self", indexRecord())
	e.account.put(t, "empty", record{"$type": infraCollection, "createdAt": ownerTime})
	check := func(when string) {
		t.Helper()
		e.checkNames(t, when, "empty")
		if _, got := e.account.get(t, "self"); got != cid {
			t.Fatalf("%s: the index was changed", when)
		}
	}
	check("after an event")
	if c := condition(e.infra(t, "empty"), v1alpha1.ConditionRecordValid); c.Status != "True" {
		t.Errorf("RecordValid for a record without contracts = %+v, want True", c)
	}
	follower := newInfra("follower", "x")
	follower.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: "at://" + e.account.DID + "/" + infraCollection + "/self"}
	for _, obj := range []*v1alpha1.Infra{newInfra("self", "x"), follower} {
		for _, query := range []string{"", "?dryRun=All"} {
			if a := e.do(t, request{method: http.MethodPost, path: infras + query, body: obj}); a.status != http.StatusUnprocessableEntity || contains(a.body, "index") != nil {
				t.Errorf("create %s%s: got %d %s, want 422 mentioning the index", obj.Name, query, a.status, a.body)
			}
		}
	}
	if a := e.do(t, request{method: http.MethodDelete, path: infras + "/self"}); a.status != http.StatusNotFound {
		t.Errorf("delete: got %d %s, want 404", a.status, a.body)
	}
	e.restart(t)
	check("after a restart")

	// Create a deployment with the release finalizer, which means that it may have guests. Then
	// overwrite its record with an index record. The deployment must stay unchanged.
	e.account.remove(t, "self")
	self := newInfra("self", "mine")
	self.Finalizers = []string{v1alpha1.FinalizerRelease}
	e.createAndSync(t, self)
	e.account.put(t, "self", indexRecord())
	if got := e.infra(t, "self"); got.DeletionTimestamp != nil || len(got.Spec.Contracts) != 1 {
		t.Errorf("the replaced deployment = %+v, want it unchanged", got)
	}
	e.must(t, request{method: http.MethodDelete, path: infras + "/self"})
	e.must(t, request{method: http.MethodPatch, path: infras + "/self", kind: mergePatch, body: `{"metadata":{"finalizers":null}}`})
	check("after deleting the replaced deployment")
}

func TestEndedRecordKeepsItsStatus(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	want := infraRecord("old")
	want["createdAt"], want["status"] = ownerTime, record{"phase": "ended", "endedAt": ownerTime, "endReason": "deleted"}
	e.account.put(t, "a", want)
	e.must(t, request{method: http.MethodPatch, path: infras + "/a/status", kind: mergePatch, body: `{"status":{"phase":"Degraded","conditions":null}}`})
	e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{"spec":{"description":"new"}}`})
	e.awaitSync(t)
	want["description"] = "new"
	if got, _ := e.account.get(t, "a"); !cmp.Equal(want, got) {
		t.Error(cmp.Diff(want, got))
	}
	if c := condition(e.infra(t, "a"), v1alpha1.ConditionRecordEnded); c.Status != "True" {
		t.Errorf("RecordEnded: %+v, want True", c)
	}
}

// rewriteStored edits each stored value that contains the given marker. Tests use it to simulate
// values that were written by an earlier version of the server.
func (s *server) rewriteStored(t *testing.T, marker string, change func([]byte) []byte) {
	t.Helper()
	all, err := etcd(t).Get(t.Context(), s.prefix+"/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	changed := false
	for _, kv := range all.Kvs {
		if bytes.Contains(kv.Value, []byte(marker)) {
			changed = true
			if _, err := etcd(t).Put(t.Context(), string(kv.Key), string(change(kv.Value))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !changed {
		t.Fatalf("no stored value contains %s", marker)
	}
}

func TestUpgradeRereadsInvalidRecords(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	cids := map[string]string{}
	for _, name := range []string{"a", "self"} {
		cids[name] = e.account.put(t, name, record{"$type": infraCollection, "contracts": name})
	}
	e.checkNames(t, "before", "a", "self")
	e.restart(t, func() {
		for name, value := range map[string]record{"a": {"$type": infraCollection, "description": "valid now"}, "self": indexRecord()} {
			cid := e.account.put(t, name, value)
			e.rewriteStored(t, cids[name], func(v []byte) []byte { return bytes.ReplaceAll(v, []byte(cids[name]), []byte(cid)) })
		}
	})
	e.checkNames(t, "after", "a")
	if got := e.infra(t, "a"); got.Spec.Description != "valid now" {
		t.Errorf("got %+v, want the description of the valid record", got)
	}
}
