package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const jsonPatch = "application/json-patch+json"

// If an update omits a contract's state, the contract keeps its stored state. The test checks every
// kind of update. A new contract without a state becomes Staged.
func TestAbsentStateChangesNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, kind := range []string{"Infra", "EphemeralInfra"} {
		path := groupPath + "/" + strings.ToLower(kind) + "s/a"
		manifest := func(metadata, contracts string) string {
			return fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":%q,"metadata":{"name":"a"%s},"spec":{"record":{"repoRef":{"name":"main"}},"contracts":%s}}`, kind, metadata, contracts)
		}
		const requested, unset = `[{"name":"vm","state":"Requested"}]`, `[{"name":"vm"},{"name":"new"}]`
		spec := func(contracts string) string { return `{"spec":{"contracts":` + contracts + `}}` }
		for _, c := range []struct{ name, kind, body string }{
			{"server-side apply by the field's owner", applyPatch, manifest("", unset)},
			{"PUT of a manifest", "", manifest(`,"resourceVersion":"$RV"`, unset)},
			{"PUT of an object that was read", "", manifest(`,"resourceVersion":"$RV","uid":"$UID"`, unset)},
			{"merge patch", mergePatch, spec(unset)},
			{"empty state", mergePatch, spec(`[{"name":"vm","state":""},{"name":"new"}]`)},
			{"client-side apply", strategicPatch, spec(`[{"name":"vm","state":null},{"name":"new"}]`)},
			{"strategic replacement", strategicPatch, spec(`[{"$patch":"replace"},{"name":"vm"},{"name":"new"}]`)},
			{"JSON patch", jsonPatch, `[{"op":"remove","path":"/spec/contracts/0/state"},{"op":"add","path":"/spec/contracts/-","value":{"name":"new"}}]`},
		} {
			e.must(t, request{method: http.MethodPatch, kind: applyPatch, path: path + "?fieldManager=gitops", body: manifest("", requested)})
			for _, query := range []string{"?fieldManager=gitops&dryRun=All", "?fieldManager=gitops"} {
				var got response
				waitFor(t, c.name, func() error { // The server can change the resourceVersion at any time.
					stored := decode[v1alpha1.Infra](t, e.must(t, request{path: path}).body)
					r := request{method: http.MethodPatch, kind: c.kind, path: path + query}
					r.body = strings.NewReplacer("$RV", stored.ResourceVersion, "$UID", string(stored.UID)).Replace(c.body)
					if c.kind == "" {
						r.method = http.MethodPut
					}
					if got, _ = e.send(t, r); got.status == http.StatusConflict {
						return fmt.Errorf("conflict: %s", got.body)
					}
					return nil
				})
				require.Equal(t, http.StatusOK, got.status, "%s, %s: %s", kind, c.name, got.body)
				require.Equal(t, []v1alpha1.Contract{{Name: "vm", State: v1alpha1.ContractRequested}, {Name: "new", State: v1alpha1.ContractStaged}},
					decode[v1alpha1.Infra](t, got.body).Spec.Contracts, "%s, %s%s", kind, c.name, query)
			}
			staged := e.must(t, request{method: http.MethodPatch, kind: mergePatch, path: path, body: spec(`[{"name":"vm","state":"Staged"}]`)})
			require.Equal(t, v1alpha1.ContractStaged, decode[v1alpha1.Infra](t, staged.body).Spec.Contracts[0].State)
			e.must(t, request{method: http.MethodDelete, path: path})
		}
	}
}

func TestRecordWithoutStateChangesNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, contract := range []map[string]any{{"name": "vm"}, {"name": "vm", "state": nil}, {"name": "vm", "state": ""}} {
		e.account.put(t, "a", record{"$type": infraCollection, "contracts": []any{map[string]any{"name": "vm", "state": "requested"}}})
		require.Equal(t, v1alpha1.ContractRequested, e.infra(t, "a").Spec.Contracts[0].State)
		e.account.put(t, "a", record{"$type": infraCollection, "contracts": []any{contract}})
		got := e.infra(t, "a")
		require.Equal(t, v1alpha1.ContractRequested, got.Spec.Contracts[0].State, "contract %v", contract)
		require.Contains(t, condition(got, v1alpha1.ConditionRecordValid).Message, "state")
	}
}
