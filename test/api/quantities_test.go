package api

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestExcessiveQuantitiesAreRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const (
		hosting   = "/apis/hosting.socialweb.computer/v1alpha1"
		spec      = `"spec":{"contracts":[{"name":"web","resources":{"cpu":"@"}}]}`
		object    = `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"a"},` + spec + `}`
		aliased   = "apiVersion: socialweb.computer/v1alpha1\nkind: Infra\nmetadata: {name: a, annotations: {q: &q '@'}}\nspec: {contracts: [{name: web, resources: {cpu: *q}}]}"
		jsonPatch = "application/json-patch+json"
		strategic = "application/strategic-merge-patch+json"
	)
	labelled := newInfra("a", "1e999999999")
	labelled.Labels = map[string]string{"cpu": "1e999999999"}
	e.create(t, labelled)
	for _, q := range []string{"1e999999999", "1e-999999999", " 1.E+999999999 ", strings.Repeat("9", 100_000)} {
		for _, c := range [][4]string{
			{"POST", infras, "", object},
			{"POST", infras, "application/yaml", aliased},
			{"POST", groupPath + "/ephemeralinfras", "", "{" + spec + "}"},
			{"POST", contractsPath, "", `{"spec":{"resources":{"\u0063pu":"@","cpu":"1"}}}`},
			{"POST", contractsPath, "", `{"spec":{"resources":{"cpu":1e-999999999}}}`},
			{"POST", contractsPath + "/a/ssh", "", object},
			{"POST", hosting + "/computeoffers", "", `{"spec":{"capacity":{"memory":"@"}}}`},
			{"POST", hosting + "/manageddeployments", "", `{"spec":{"workloads":[{"storage":"@"}]}}`},
			{"POST", hosting + "/tenantquotas", "", `{"status":{"used":{"cpu":"@"}}}`},
			{"POST", hosting + "/manageddeployments", "", `{"status":{"guests":[{"diskUsage":"@"}]}}`},
			{"PUT", infras + "/a/status", "", object},
			{"PATCH", infras + "/a", mergePatch, object},
			{"PATCH", infras + "/a", strategic, object},
			{"PATCH", infras + "/a", strategic, strings.Replace(object, "@", `1\u0065-999999999`, 1)},
			{"PATCH", infras + "/a?fieldManager=t", applyPatch, aliased},
			{"PATCH", infras + "/a", jsonPatch, `[{"op":"add","path":"/spec/contracts/0/resources","value":{"cpu":"@"}}]`},
			{"PATCH", infras + "/a", jsonPatch, `[{"op":"copy","from":"/metadata/labels","path":"/spec/contracts/0/resources"}]`},
		} {
			a := e.do(t, request{method: c[0], path: c[1], kind: c[2], body: strings.ReplaceAll(c[3], "@", q)})
			if a.status != http.StatusBadRequest && a.status != http.StatusUnprocessableEntity || contains(a.body, "two-digit exponent") != nil {
				t.Errorf("%v with %.20s: got %d %.300s, want 400 or 422 mentioning the exponent", c, q, a.status, a.body)
			}
		}
		e.account.put(t, "b", record{"$type": infraCollection, "contracts": []any{record{"name": "a", "state": "staged", "resources": record{"cpu": q}}}})
		if c := condition(e.infra(t, "b"), v1alpha1.ConditionRecordValid); contains(c.Message, "resources.cpu") != nil {
			t.Errorf("record with %.20s: RecordValid = %+v, want it to name resources.cpu", q, c)
		}
	}
	for _, kind := range []string{"application/cbor", "application/vnd.kubernetes.protobuf"} {
		if a := e.do(t, request{method: http.MethodPost, path: infras, kind: kind, body: "\xa1\x63cpu\x6c1e-999999999"}); a.status != http.StatusUnsupportedMediaType {
			t.Errorf("%s: got %d %s, want 415", kind, a.status, a.body)
		}
	}

	e.must(t, request{method: http.MethodPost, path: contractsPath, body: `{"metadata":{"name":"c"},"spec":{"resources":{"cpu":"77","memory":"77Mi"}}}`})
	e.restart(t, func() {
		const stored = `"cpu":"77","memory":"77Mi"`
		e.rewriteStored(t, stored, func(v []byte) []byte {
			return bytes.ReplaceAll(v, []byte(stored), []byte(`"cpu":"1e999999999","memory":"1e-999999999"`))
		})
	})
	e.checkNames(t, "after a restart", "a", "b")
	if err := contains(e.must(t, request{path: contractsPath}).body, `"cpu":"1E"`); err != nil {
		t.Error(err)
	}
	e.must(t, request{method: http.MethodPatch, path: contractsPath + "/c", kind: mergePatch, body: `{"spec":{"release":true}}`})
	e.must(t, request{method: http.MethodDelete, path: contractsPath + "/c"})
}

// A manifest contains the size 2GB, which is not a quantity. Every kind of write must name the
// field and give the equivalent quantity instead of a regular expression.
func TestInvalidQuantityErrorShowsTheCorrectForm(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const hosting = "/apis/hosting.socialweb.computer/v1alpha1"
	e.create(t, newInfra("a", "x"))
	check := func(r request, path string) {
		t.Helper()
		a := e.do(t, r)
		if a.status != http.StatusBadRequest && a.status != http.StatusUnprocessableEntity ||
			!strings.Contains(a.body, path+`: \"2GB\" isn't a quantity: in a manifest, write it as 2G`) {
			t.Errorf("%s %s %s: got %d %.500s, want 400 or 422 with the correct form of %s", r.method, r.path, r.kind, a.status, a.body, path)
		}
	}
	const contracts, size = `"spec":{"contracts":[{"name":"web","resources":{"memory":"2GB"}}]}`, `{"memory":"2GB"}`
	const offers, deployments, quotas = hosting + "/computeoffers", hosting + "/manageddeployments", hosting + "/tenantquotas"
	for _, c := range []struct{ collection, fields, path string }{
		{infras, contracts, "spec.contracts[0].resources.memory"},
		{groupPath + "/ephemeralinfras", contracts, "spec.contracts[0].resources.memory"},
		{contractsPath, `"spec":{"resources":` + size + `}`, "spec.resources.memory"},
		{offers, `"spec":{"capacity":` + size + `}`, "spec.capacity.memory"},
		{offers, `"spec":{"largestGuest":` + size + `}`, "spec.largestGuest.memory"},
		{offers, `"spec":{"warmPool":[{"size":` + size + `}]}`, "spec.warmPool[0].size.memory"},
		{deployments, `"spec":{"workloads":[` + size + `]}`, "spec.workloads[0].memory"},
		{deployments, `"status":{"guests":[{"diskUsage":"2GB"}]}`, "status.guests[0].diskUsage"},
		{quotas, `"spec":{"hard":` + size + `}`, "spec.hard.memory"},
		{quotas, `"status":{"used":` + size + `}`, "status.used.memory"},
	} {
		body := `{"metadata":{"name":"a"},` + c.fields + `}`
		check(request{method: http.MethodPost, path: c.collection, body: body}, c.path)
		check(request{method: http.MethodPut, path: c.collection + "/a/status", body: body}, c.path)
		for _, kind := range []string{mergePatch, applyPatch, "application/strategic-merge-patch+json"} {
			check(request{method: http.MethodPatch, path: c.collection + "/a?fieldManager=t", kind: kind, body: body}, c.path)
		}
	}
	check(request{
		method: http.MethodPatch, path: infras + "/a", kind: "application/json-patch+json",
		body: `[{"op":"add","path":"/spec/contracts/0/resources","value":{}},{"op":"add","path":"/spec/contracts/0/resources/memory","value":"2GB"}]`,
	}, "spec.contracts[0].resources.memory")

	// The decoder also parses the first value of a repeated key.
	a := e.do(t, request{method: http.MethodPost, path: contractsPath, body: `{"spec":{"resources":{"memory":"2GB","memory":"2G"}}}`})
	if a.status != http.StatusBadRequest || !strings.Contains(a.body, "invalid quantity: use a value such as") {
		t.Errorf("a repeated key: got %d %s, want 400 with the correct form", a.status, a.body)
	}
}
