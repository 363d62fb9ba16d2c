package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Server-side apply tracks the owner of each contract, each secret and each contract status
// separately. A contract's state also has its own owner.
func TestListItemsAreOwnedSeparately(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	apply := func(sub, manager string, force bool, want int, fields string) response {
		t.Helper()
		r := e.apply(t, "a", sub, manager, force, `},`+fields+`}`)
		if r.status != want {
			t.Errorf("%s applies %s: got %d %s, want %d", manager, fields, r.status, r.body, want)
		}
		return r
	}
	apply("", "m1", false, http.StatusCreated, `"spec":{"contracts":[{"name":"web"},{"name":"db","state":"Requested"}]}`)
	// An apply request causes no conflict for a field that it omits. This is true even if the field
	// has a default, or if another manager has set it.
	apply("", "m2", false, http.StatusOK, `"spec":{"contracts":[{"name":"web"},{"name":"db"}]}`)
	r := apply("", "m2", false, http.StatusConflict, `"spec":{"contracts":[{"name":"db","state":"Staged"}]}`)
	if err := contains(r.failure.Message, "m1", `.spec.contracts[name="db"].state`); err != nil {
		t.Error(err)
	}
	// A user sets a contract's state to Requested. A later apply request, such as a GitOps sync,
	// omits the state. That request must not revert the state, even if it is forced.
	e.must(t, request{method: http.MethodPatch, path: infras + "/a?fieldManager=somebody", kind: "application/strategic-merge-patch+json", body: `{"spec":{"contracts":[{"name":"web","state":"Requested"}]}}`})
	for _, force := range []bool{false, true} {
		r = apply("", "m1", force, http.StatusOK, `"spec":{"contracts":[{"name":"web"},{"name":"db","state":"Requested"}]}`)
		if c := decode[v1alpha1.Infra](t, r.body).Spec.Contracts; len(c) != 2 || c[0].State != v1alpha1.ContractRequested {
			t.Errorf("force %t: contracts = %+v, want 2, the first Requested", force, c)
		}
	}

	apply("", "s1", false, http.StatusOK, `"spec":{"secrets":[{"contract":"web","secretRef":{"name":"one"}}]}`)
	apply("", "s2", false, http.StatusOK, `"spec":{"secrets":[{"contract":"db","secretRef":{"name":"two"}}]}`)
	r = apply("", "s2", false, http.StatusConflict, `"spec":{"secrets":[{"contract":"web","secretRef":{"name":"two"}}]}`)
	if err := contains(r.failure.Message, "s1", `.spec.secrets[contract="web"].secretRef.name`); err != nil {
		t.Error(err)
	}
	apply("/status", "c1", false, http.StatusOK, `"status":{"contracts":[{"name":"web","phase":"Requesting"}]}`)
	apply("/status", "c2", false, http.StatusOK, `"status":{"contracts":[{"name":"db","phase":"Deployed"}]}`)
	got := e.infra(t, "a")
	if len(got.Spec.Contracts) != 2 || len(got.Spec.Secrets) != 2 || len(got.Status.Contracts) != 2 {
		t.Errorf("spec = %+v, contract statuses = %+v, want 2 contracts, 2 secrets and 2 statuses", got.Spec, got.Status.Contracts)
	}
	apply("", "s2", false, http.StatusOK, `"spec":{"description":"mine"}`)
	if got = e.infra(t, "a"); len(got.Spec.Secrets) != 1 || got.Spec.Secrets[0].Contract != "web" {
		t.Errorf("secrets after s2 dropped its secret = %+v, want only web", got.Spec.Secrets)
	}
	apply("", "m3", false, http.StatusOK, `"spec":{"contracts":[{"name":"job"}]}`)
	if got = e.infra(t, "a"); len(got.Spec.Contracts) != 3 {
		t.Errorf("contracts after m3 added one = %+v, want 3", got.Spec.Contracts)
	}
	apply("", "m3", false, http.StatusOK, `"spec":{"description":"mine"}`)
	if got = e.infra(t, "a"); len(got.Spec.Contracts) != 2 {
		t.Errorf("contracts after m3 dropped its contract = %+v, want 2", got.Spec.Contracts)
	}
}

// Different spellings of the same quantity do not conflict.
func TestEqualQuantitiesDoNotConflict(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for i, cpu := range []string{`"1"`, `"1000m"`, `1`, `1.0`} {
		r := e.apply(t, "a", "", fmt.Sprint("m", i), false, `},"spec":{"contracts":[{"name":"web","resources":{"cpu":`+cpu+`,"memory":"1024Mi"}}]}`+`}`)
		if r.status >= http.StatusMultipleChoices {
			t.Errorf("cpu %s: got %d %s, want success", cpu, r.status, r.body)
		}
	}
	if r := e.apply(t, "a", "", "other", false, `},"spec":{"contracts":[{"name":"web","resources":{"cpu":"2"}}]}`+`}`); r.status != http.StatusConflict {
		t.Errorf("another quantity: got %d %s, want 409", r.status, r.body)
	}
}

// The error for an invalid quantity names its field.
func TestBadQuantities(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	spec := `"spec":{"contracts":[{"name":"db"},{"name":"web","resources":{"cpu":2,"memory":"4GB"}}]}`
	for what, r := range map[string]response{
		"a creation": e.do(t, request{method: http.MethodPost, path: infras, body: `{"apiVersion":"` + v1alpha1.SchemeGroupVersion.String() + `","kind":"Infra","metadata":{"name":"a"},` + spec + `}`}),
		"an apply":   e.apply(t, "a", "", "me", false, `},`+spec+`}`),
		"a patch":    e.do(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{` + spec + `}`}),
	} {
		if r.status != http.StatusBadRequest || !strings.Contains(r.body, `spec.contracts[1].resources.memory: \"4GB\" isn't a quantity`) {
			t.Errorf("%s: got %d %s, want 400 naming the field", what, r.status, r.body)
		}
	}
}

// A strategic merge patch merges contracts by name and honors $setElementOrder. A merge patch
// replaces the list.
func TestPatchesMergeOrReplaceLists(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("a", "x"))
	patch := func(kind, body, want string) {
		t.Helper()
		e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: kind, body: body})
		value, _ := e.account.get(t, "a")
		var names []string
		for _, c := range value["contracts"].([]any) {
			names = append(names, c.(record)["name"].(string))
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s %s: the record has %q, want %q", kind, body, got, want)
		}
	}
	const strategic = "application/strategic-merge-patch+json"
	patch(mergePatch, `{"spec":{"contracts":[{"name":"a"},{"name":"b"}]}}`, "a b")
	patch(strategic, `{"spec":{"contracts":[{"name":"c"}],"$setElementOrder/contracts":[{"name":"c"},{"name":"a"},{"name":"b"}]}}`, "c a b")
	patch(strategic, `{"spec":{"contracts":[{"name":"a","$patch":"delete"}]}}`, "c b")
	patch(strategic, `{"spec":{"contracts":[{"$patch":"replace"},{"name":"d"}]}}`, "d")
	patch(mergePatch, `{"spec":{"contracts":[{"name":"e"}]}}`, "e")
}
