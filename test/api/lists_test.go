package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
)

// createRecords creates n Infra records in batches.
func (a *account) createRecords(t *testing.T, n int) {
	t.Helper()
	const most = 200
	for done := 0; done < n; done += most {
		var writes []any
		for i := done; i < min(done+most, n); i++ {
			writes = append(writes, record{
				"$type": "com.atproto.repo.applyWrites#create", "collection": infraCollection,
				"rkey": fmt.Sprintf("o%04d", i), "value": infraRecord(fmt.Sprint(i)),
			})
		}
		a.must(t, "com.atproto.repo.applyWrites", nil, record{"repo": a.DID, "validate": false, "writes": writes})
	}
}

// list is a list response with undecoded items.
type list struct {
	Items []json.RawMessage `json:"items"`
}

// A field selector works for metadata.name. A selector for any other field gets a 400 response that
// names the field.
func TestFieldSelectors(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, name := range []string{"a", "ab"} {
		e.create(t, newInfra(name, "x"))
	}
	e.awaitCached(t, "a", "ab")
	for query, want := range map[string]int{
		"fieldSelector=metadata.name%3Da": 1, "fieldSelector=metadata.name%3Dnone": 0, "fieldSelector=metadata.name!%3Da": 1,
		"fieldSelector=metadata.name%3Da&resourceVersion=0": 1, "fieldSelector=metadata.name%3Da&limit=1": 1,
	} {
		if got := decode[list](t, e.must(t, request{path: infras + "?" + query}).body); len(got.Items) != want {
			t.Errorf("%s: %d items, want %d", query, len(got.Items), want)
		}
	}
	for _, query := range []string{"", "watch=1&", "resourceVersion=0&"} {
		a := e.do(t, request{path: infras + "?" + query + "fieldSelector=spec.nope%3D1"})
		if a.status != http.StatusBadRequest || contains(a.failure.Message, "spec.nope") != nil {
			t.Errorf("%s: got %d %s, want 400 naming spec.nope", query, a.status, a.body)
		}
	}
}
