package api

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
)

// Clients automatically retry a request if the response has a Retry-After header. If a write's
// outcome is unknown, a retry might apply the write twice, so the server must omit the header. In
// this test, a create request with generateName must create only one object. A JSON Patch must
// append its item only once.
func TestLostResponsesCauseNoDuplicates(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.createAndSync(t, newInfra("patched", "x"))
	lost := func(again bool, r request) {
		t.Helper()
		e.proxy.Set(testproxy.Fault{Kind: testproxy.LostAnswer}, "com.atproto.repo.putRecord")
		a := e.do(t, r)
		e.proxy.Clear()
		if a.status != http.StatusGatewayTimeout || (a.header.Get("Retry-After") != "") != again || (a.failure.Details != nil && a.failure.Details.RetryAfterSeconds > 0) != again {
			t.Errorf("%s %s: got %d %v %s, want 504 with Retry-After: %t", r.method, r.path, a.status, a.header, a.body, again)
		}
	}
	lost(true, request{method: http.MethodPost, path: infras, body: manifest("named", "x")})
	generated := manifest("", "x")
	generated["metadata"] = record{"generateName": "raw-"}
	lost(false, request{method: http.MethodPost, path: infras, body: generated})
	lost(false, request{
		method: http.MethodPatch, path: infras + "/patched", kind: string(types.JSONPatchType) + "; charset=utf-8",
		body: `[{"op":"add","path":"/spec/contracts/-","value":{"name":"appended"}}]`,
	})

	e.proxy.Set(testproxy.Fault{Kind: testproxy.LostAnswer}, "com.atproto.repo.putRecord")
	obj := newInfra("", "x")
	obj.GenerateName = "typed-"
	if _, err := e.client.Infras().Create(t.Context(), obj, metav1.CreateOptions{}); !apierrors.IsTimeout(err) {
		t.Errorf("creation with a lost response: got %v, want a timeout", err)
	}
	e.proxy.Clear()
	e.awaitSync(t)
	var prefixes []string
	for name := range maps.Keys(e.account.records(t)) {
		prefix, _, _ := strings.Cut(name, "-")
		prefixes = append(prefixes, prefix)
	}
	if slices.Sort(prefixes); !slices.Equal(prefixes, []string{"named", "patched", "raw", "typed"}) {
		t.Errorf("record prefixes = %q, want named, patched, raw and typed once each", prefixes)
	}
	if c := e.infra(t, "patched").Spec.Contracts; len(c) != 2 {
		t.Errorf("contracts = %+v, want 2", c)
	}
	if err := e.compareWithRecords(t); err != nil {
		t.Error(err)
	}
}
