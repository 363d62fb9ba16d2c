package api

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const frontCheck = `"checks":[{"contract":"front","exec":{"command":["pg_isready"]}}]`

// Another client removes the contract from the record, and adds a check there. The object must keep
// its own checks and stay writable, and those checks must never reach the repository.
func TestChecksArePrivate(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.must(t, request{method: http.MethodPost, path: infras, body: deploymentJSON("Infra", "shop", `"contracts":[{"name":"front"}],`+frontCheck)})
	e.awaitSync(t)
	stored, _ := e.account.get(t, "shop")
	require.NotContains(t, stored, "checks")
	stored["contracts"], stored["checks"] = []any{}, []any{record{"contract": "front", "exec": record{"command": []any{"true"}}}}
	e.account.put(t, "shop", stored)
	require.Empty(t, e.infra(t, "shop").Spec.Contracts)
	got := e.change(t, "shop", func(i *v1alpha1.Infra) { i.Spec.Description = "a public write" })
	require.Equal(t, []v1alpha1.Check{{Contract: "front", Exec: &v1alpha1.ExecCheck{Command: []string{"pg_isready"}}}}, got.Spec.Checks)
	require.NotContains(t, string(e.account.must(t, "com.atproto.sync.getRepo", url.Values{"did": {e.account.DID}}, nil).raw), "pg_isready")
}

// The user "writer" may write the objects, but may not log in to guests.
func TestChecksRequireLogin(t *testing.T) {
	t.Parallel()
	s := newServerWithUsers(t)
	writer, owner := s.as(t, "writer"), s.as(t, "owner")
	expect := func(want int, user caller, method, path, body string) {
		t.Helper()
		contentType := map[string]string{http.MethodPost: "application/json", http.MethodPatch: "application/merge-patch+json"}[method]
		code, text := user.send(t, method, path, contentType, body)
		require.Equal(t, want, code, "%s: %s", body, text)
		if want == http.StatusForbidden {
			require.Contains(t, text, "create on computecontracts/ssh")
		}
	}
	const front = `"contracts":[{"name":"front"}],`
	for kind, spec := range map[string]string{"Infra": front + frontCheck, "EphemeralInfra": front + frontCheck, "ComputeContract": frontCheck} {
		list := groupPath + "/" + strings.ToLower(kind) + "s"
		path, shop := list+"/shop", deploymentJSON(kind, "shop", spec)
		expect(http.StatusForbidden, writer, http.MethodPost, list, shop)
		expect(http.StatusUnprocessableEntity, owner, http.MethodPost, list, strings.Replace(shop, "pg_isready", "", 1))
		expect(http.StatusCreated, owner, http.MethodPost, list, shop)
		expect(http.StatusUnprocessableEntity, owner, http.MethodPatch, path, strings.Replace(shop, "pg_isready", "", 1))
		expect(http.StatusForbidden, writer, http.MethodPatch, path, strings.Replace(shop, "pg_isready", "true", 1))
		expect(http.StatusForbidden, writer, http.MethodPatch, path, `{"spec":{"checks":null}}`)
		expect(http.StatusOK, writer, http.MethodPatch, path, `{"metadata":{"labels":{"a":"b"}}}`)
	}
	expect(http.StatusOK, writer, http.MethodPatch, infras+"/shop", `{"spec":{"contracts":null,"checks":null}}`)
	expect(http.StatusForbidden, writer, http.MethodPatch, groupPath+"/computecontracts/shop", `{"metadata":{"annotations":{"`+v1alpha1.AnnotationRoutePorts+`":"80"}}}`)
}
