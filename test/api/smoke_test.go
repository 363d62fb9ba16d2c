package api

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Creating or deleting an object creates or deletes its record, and a new record appears as an
// object.
func TestRecordsAndObjectsMirrorEachOther(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		made := e.create(t, newInfra("a", "by the API"))
		value, cid := a.get(t, "a")
		if value["description"] != "by the API" || made.Status.Record == nil || made.Status.Record.CID != cid {
			t.Errorf("record = %v with CID %s, status = %+v, want them to match", value, cid, made.Status.Record)
		}
		a.put(t, "b", infraRecord("by the PDS"))
		if got := e.infra(t, "b"); got.Spec.Description != "by the PDS" || got.UID == "" {
			t.Errorf("got %+v, want a UID and the record's description", got)
		}
		if err := e.client.Infras().Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		if value, _ := a.get(t, "a"); value != nil {
			t.Errorf("the record of a deleted object still exists: %v", value)
		}
	})
}
