package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// In this test, an object's managedFields grow until the object reaches the store's size limit
// (kyverno/kyverno#2674). An apply request that adds another manager must then get 413. Any other
// write must succeed and drop the managed fields, as it does for built-in kinds.
func TestManagersDontLockAnObject(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	// Give the object as many annotations as it can have, with long names. Each manager owns all of
	// the annotations.
	annotations := record{}
	for i := range 700 {
		annotations[fmt.Sprintf("p%03d.%s/%s", i, strings.Repeat("a.", 120)+"x", strings.Repeat("n", 63))] = "x"
	}
	apply := func(manager int) response {
		m := manifest("fat", "x")
		m["metadata"].(record)["annotations"] = annotations
		delete(m["spec"].(record), "contracts")
		return e.do(t, request{method: http.MethodPatch, kind: applyPatch, path: fmt.Sprintf("%s/fat?fieldManager=m%d", infras, manager), body: m})
	}
	for n := 0; ; n++ {
		a := apply(n)
		if a.status == http.StatusRequestEntityTooLarge {
			if n < 2 || contains(a.failure.Message, "the store's size limit") != nil {
				t.Errorf("manager %d: got %s, want the store's size limit from the third manager at the earliest", n, a.body)
			}
			break
		}
		if a.err != nil || a.status >= 300 || n == 20 {
			t.Fatalf("manager %d: %d %.500s %v", n, a.status, a.body, a.err)
		}
	}
	// This patch adds more bytes than another manager's entry would, but it must still succeed.
	var contracts []any
	for i := range 20 {
		contracts = append(contracts, record{"name": fmt.Sprintf("c%d", i), "userData": strings.Repeat("u", 16_000)})
	}
	e.must(t, request{method: http.MethodPatch, path: infras + "/fat", kind: mergePatch, body: record{"spec": record{"private": false, "description": "changed", "contracts": contracts}}})
	now := e.infra(t, "fat")
	if _, there := managers(now)["m0/Apply/"]; there || now.Spec.Description != "changed" || len(now.Annotations) < len(annotations) {
		t.Errorf("after the patch: description %q, %d annotations, managers %v; want changed, all annotations and no m0", now.Spec.Description, len(now.Annotations), keys(managers(now)))
	}
	if value, _ := e.account.get(t, "fat"); value["description"] != "changed" {
		t.Errorf("description in the record = %v, want changed", value["description"])
	}
	e.must(t, request{method: http.MethodDelete, path: infras + "/fat"})
}
