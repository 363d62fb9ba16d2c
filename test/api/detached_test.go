package api

import (
	"fmt"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkNames checks the names of all Infras in a consistent list.
func (e *env) checkNames(t *testing.T, when string, names ...string) {
	t.Helper()
	if got := keys(e.objects(t)); fmt.Sprint(got) != fmt.Sprint(names) {
		t.Errorf("%s: %v, want %v", when, got, names)
	}
}

// In this test, a user removes spec.record from an object, which makes the object private. The
// record must remain in the repository, but the server must create no object for it, even after a
// restart. A user can later bind an object to the record's URI.
func TestUnboundRecordDoesNotReappear(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		made := e.create(t, newInfra("a", "published"))
		uri := made.Status.Record.URI
		a.put(t, "other", infraRecord("other"))
		got := decode[v1alpha1.Infra](t, e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{"spec":{"record":null}}`}).body)
		if got.Spec.Record != nil || got.Status.Record != nil || got.UID != made.UID || got.Spec.Description != "published" {
			t.Errorf("unbound object = %+v, want the same object without a record", got)
		}
		e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{"spec":{"description":"private words"}}`})
		a.put(t, "a", infraRecord("edited elsewhere"))
		check := func(when string) {
			t.Helper()
			e.checkNames(t, when, "a", "other")
			if got := e.infra(t, "a"); got.Spec.Description != "private words" || got.UID != made.UID {
				t.Errorf("%s: got %+v, want the same UID and the private description", when, got)
			}
			if value, _ := a.get(t, "a"); value["description"] != "edited elsewhere" {
				t.Errorf("%s: record = %v, want the external edit", when, value)
			}
		}
		check("unbound")
		e.restart(t)
		check("after a restart")

		if err := e.client.Infras().Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		e.checkNames(t, "private object deleted", "other")
		e.restart(t)
		e.checkNames(t, "private object deleted, after a restart", "other")
		if value, _ := a.get(t, "a"); value["description"] != "edited elsewhere" {
			t.Errorf("record = %v, want the external edit", value)
		}
		if _, err := e.client.Infras().Create(t.Context(), newInfra("a", "another"), metav1.CreateOptions{}); !apierrors.IsAlreadyExists(err) {
			t.Errorf("creation over the detached record: got %v, want AlreadyExists", err)
		}
		again := newInfra("b", "ignored: the record wins")
		again.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: uri}
		if got := e.create(t, again); got.Spec.Description != "edited elsewhere" || got.Status.Record.URI != uri {
			t.Errorf("rebound object = %+v, want the record's description and URI", got)
		}
		a.put(t, "a", infraRecord("followed"))
		if got := e.infra(t, "b"); got.Spec.Description != "followed" {
			t.Errorf("description of the rebound object = %q, want followed", got.Spec.Description)
		}
		e.checkNames(t, "bound again", "b", "other")
	})
}

// In this test, an object with deletionPolicy Retain is deleted. Its record must remain, and the
// server must create no new object for it. Another client then deletes and recreates the record,
// which must now appear as a new object.
func TestRetainedRecordDoesNotReappear(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	obj := newInfra("a", "kept")
	obj.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: repoName}, DeletionPolicy: v1alpha1.DeletionRetain}
	made := e.create(t, obj)
	if err := e.client.Infras().Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	e.account.put(t, "a", infraRecord("edited"))
	e.checkNames(t, "retained")
	e.restart(t)
	e.checkNames(t, "retained, after a restart")
	e.account.remove(t, "a")
	e.checkNames(t, "gone")
	e.account.put(t, "a", infraRecord("new"))
	if got := e.infra(t, "a"); got.UID == made.UID || got.Spec.Description != "new" {
		t.Errorf("got %+v, want a new UID and description new", got)
	}
}

// A request to create an object with a record binding gets 422 in three cases:
//   - The record does not exist.
//   - The record is already bound to another object.
//   - The record is in another repository or collection.
func TestInvalidBindingsAreRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	shown := e.create(t, newInfra("shown", "x"))
	for name, b := range map[string]v1alpha1.RecordBinding{
		"missing":    {RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: "at://" + e.account.DID + "/" + infraCollection + "/missing"},
		"shown":      {RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: shown.Status.Record.URI},
		"foreign":    {RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: "at://did:plc:aaaaaaaaaaaaaaaaaaaaaaaa/" + infraCollection + "/x"},
		"of a post":  {RepoRef: v1alpha1.RepoReference{Name: repoName}, URI: "at://" + e.account.DID + "/app.bsky.feed.post/x"},
		"of no repo": {RepoRef: v1alpha1.RepoReference{Name: "nobody"}},
	} {
		obj := newInfra("x", "")
		obj.Spec.Record = &b
		if _, err := e.client.Infras().Create(t.Context(), obj, metav1.CreateOptions{}); !apierrors.IsInvalid(err) {
			t.Errorf("%s: got %v, want Invalid", name, err)
		}
	}
	e.checkNames(t, "afterwards", "shown")
}
