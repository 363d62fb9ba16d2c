package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// The OpenAPI v2 and v3 documents describe every type and every field
// (kubernetes-retired/service-catalog#1576, antrea-io/antrea#323).
func TestOpenAPIIsComplete(t *testing.T) {
	t.Parallel()
	e := newServerWith(t, "", withOpenAPI)
	root := decode[record](t, e.must(t, request{path: "/openapi/v3"}).body)
	paths := root["paths"].(record)
	entry, ok := paths["apis/socialweb.computer/v1alpha1"].(record)
	if !ok {
		t.Fatalf("paths = %v, want the socialweb.computer group", keys(paths))
	}
	v3 := decode[record](t, e.must(t, request{path: entry["serverRelativeURL"].(string)}).body)
	schemas := v3["components"].(record)["schemas"].(record)
	document := e.must(t, request{path: "/openapi/v2"}).body
	t.Run("version 2 merges with another Kubernetes version", func(t *testing.T) { wantMergeable(t, []byte(document)) })
	v2 := decode[record](t, document)
	for document, definitions := range map[string]record{"v3": schemas, "v2": v2["definitions"].(record)} {
		kinds := 0
		for name, d := range definitions {
			if !strings.Contains(name, "socialweb") {
				continue
			}
			kinds++
			if d.(record)["description"] == nil {
				t.Errorf("%s: %s has no description", document, name)
			}
			for field, p := range d.(record)["properties"].(record) {
				if p.(record)["description"] == nil {
					t.Errorf("%s: %s.%s has no description", document, name, field)
				}
			}
		}
		if kinds < 34 {
			t.Errorf("%s: got %d of this project's types, want at least 34", document, kinds)
		}
	}
}

// Depending on the fieldValidation parameter, an unknown field is ignored, causes a warning, or
// causes an error that names the field.
func TestUnknownFields(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for i, c := range []struct {
		validation string
		status     int
		warns      bool
	}{{"Strict", http.StatusBadRequest, false}, {"Warn", http.StatusCreated, true}, {"Ignore", http.StatusCreated, false}} {
		m := manifest(fmt.Sprintf("o%d", i), "x")
		m["spec"].(record)["nope"] = 1
		m["spec"].(record)["contracts"] = []any{record{"name": "web", "alsoNope": true}}
		a := e.do(t, request{method: http.MethodPost, path: infras + "?fieldValidation=" + c.validation, body: m})
		if a.status != c.status {
			t.Errorf("%s: got %d %s, want %d", c.validation, a.status, a.body, c.status)
		}
		if c.validation == "Strict" {
			if err := contains(a.failure.Message, `"spec.nope"`, `"spec.contracts[0].alsoNope"`); err != nil {
				t.Error(err)
			}
		}
		if warning := strings.Join(a.header["Warning"], " "); strings.Contains(warning, "spec.nope") != c.warns {
			t.Errorf("%s: warning = %q, want a warning: %t", c.validation, warning, c.warns)
		}
	}
	a := e.apply(t, "o1", "", "m", true, `},"spec":{"nope":1}}`)
	if a.status < 400 || contains(a.failure.Message, "nope") != nil {
		t.Errorf("apply: got %d %s, want an error naming the field", a.status, a.body)
	}
}
