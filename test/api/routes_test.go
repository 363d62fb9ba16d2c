package api

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const shopRoute = `"routes":[{"host":"shop.example.net","contract":"front","port":8080}]`

func deploymentJSON(kind, name, spec string) string {
	return fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":%q,"metadata":{"name":%q},"spec":{%s}}`, kind, name, spec)
}

// A user edits routes, another client edits the record, and then the PDS fails. The routes must
// never reach the repository, and the user must be able to revoke a link during the outage.
func TestRoutesArePrivate(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const path = infras + "/shop"
	e.must(t, request{method: http.MethodPost, path: infras, body: deploymentJSON("Infra", "shop", `"contracts":[{"name":"front"}],`+shopRoute)})
	e.awaitSync(t)
	since := e.infra(t, "shop").Status.RoutedSince
	require.Contains(t, since, "shop.example.net")
	rev, hash := e.account.rev(t), v1alpha1.HashRouteToken("token")
	e.must(t, request{method: http.MethodPatch, path: path, kind: "application/strategic-merge-patch+json",
		body: `{"spec":{"routes":[{"host":"shop.example.net","links":[{"name":"alice","sha256":"` + hash + `"}]}]}}`})
	e.merge(t, path+"/status", `{"status":{"gatewayURL":"https://*","routedSince":{"shop.example.net":"2001-01-01T00:00:00.000000Z"}}}`)
	e.awaitSync(t)
	require.Equal(t, rev, e.account.rev(t), "a route must cause no commit")

	stored, _ := e.account.get(t, "shop")
	stored["contracts"], stored["routes"] = []any{}, []any{record{"host": "other.example.org", "contract": "front", "port": 22}}
	e.account.put(t, "shop", stored)
	require.Empty(t, e.infra(t, "shop").Spec.Contracts)
	got := e.change(t, "shop", func(i *v1alpha1.Infra) { i.Spec.Description = "a public write" })
	require.Equal(t, []v1alpha1.Route{{
		Host: "shop.example.net", Contract: "front", Port: 8080, Access: v1alpha1.RoutePrivate, Links: []v1alpha1.RouteLink{{Name: "alice", SHA256: hash}},
	}}, got.Spec.Routes)
	require.Equal(t, since, got.Status.RoutedSince, "only gaining a host may set the time")
	repo := string(e.account.must(t, "com.atproto.sync.getRepo", url.Values{"did": {e.account.DID}}, nil).raw)
	for _, word := range []string{"shop.example.net", hash, "gatewayURL", "routedSince"} {
		require.NotContains(t, repo, word)
	}

	e.proxy.Set(testproxy.Fault{Kind: testproxy.Refused})
	c, err := client.New(e.config)
	require.NoError(t, err)
	require.NoError(t, routing.EditRoutes(t.Context(), c, func(table *routing.RouteTable) (*client.Deployment, error) {
		table.Routes[0].Links = nil
		return table.Routes[0].Store(), nil
	}))
	e.proxy.Clear()
	waitFor(t, "the revocation", func() error {
		if i, err := e.cached(t.Context(), "shop"); err != nil || len(i.Spec.Routes[0].Links) > 0 {
			return fmt.Errorf("got %v and error %w, want no links", i, err)
		}
		return nil
	})
}

// The user "writer" may write deployments, but may not log in to guests. That user must not be able
// to change a route or who serves it.
func TestRoutesRequireLogin(t *testing.T) {
	t.Parallel()
	s := newServerWithUsers(t)
	writer, owner := s.as(t, "writer"), s.as(t, "owner")
	const front, plain, merge = `"contracts":[{"name":"front"}]`, "application/json", "application/merge-patch+json"
	for _, kind := range []string{"Infra", "EphemeralInfra"} {
		list := groupPath + "/" + strings.ToLower(kind) + "s"
		path, shop := list+"/shop", deploymentJSON(kind, "shop", front+","+shopRoute)
		refused := func(method, path, contentType, body string) {
			t.Helper()
			code, text := writer.send(t, method, path, contentType, body)
			require.Equal(t, http.StatusForbidden, code, "%s: %s", body, text)
			require.Contains(t, text, "create on computecontracts/ssh")
		}
		allowed := func(user caller, method, path, contentType, body string) string {
			t.Helper()
			code, text := user.send(t, method, path, contentType, body)
			require.Less(t, code, 300, text)
			return text
		}
		refused(http.MethodPost, list, plain, shop)
		refused(http.MethodPatch, path+"?fieldManager=me", applyPatch, shop)
		created := allowed(owner, http.MethodPost, list, plain, shop)
		refused(http.MethodPut, path, plain, strings.Replace(created, `"Private"`, `"Public"`, 1))
		refused(http.MethodPatch, path+"?fieldManager=me&force=true", applyPatch, strings.Replace(shop, `"port":8080`, `"port":22`, 1))
		refused(http.MethodPatch, path, "application/json-patch+json",
			`[{"op":"add","path":"/spec/routes/0/links","value":[{"name":"a","sha256":"`+v1alpha1.HashRouteToken("a")+`"}]}]`)
		for _, spec := range []string{`"routes":null`, `"contracts":[{"name":"front","userData":"#!/bin/sh"}]`, `"record":{"repoRef":{"name":"main"}}`} {
			refused(http.MethodPatch, path, merge, `{"spec":{`+spec+`}}`)
		}
		require.Contains(t, allowed(writer, http.MethodPatch, path+"/status", merge, `{"spec":{"routes":null}}`), `"host":"shop.example.net"`)
		allowed(writer, http.MethodPatch, path, merge, `{"spec":{"contracts":[{"name":"front","state":"Requested"},{"name":"back","image":"any"}]}}`)
		allowed(writer, http.MethodPatch, path, merge, `{"spec":{"contracts":null}}`)
		refused(http.MethodPatch, path, merge, `{"spec":{`+front+`}}`)
	}
}

func TestRouteWarnings(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	warnings := func(r request) string { return strings.Join(s.must(t, r).header.Values("Warning"), "\n") }
	const spec = `"private":true,"contracts":[{"name":"front"}],` + shopRoute
	require.Empty(t, warnings(request{method: http.MethodPost, path: infras, body: deploymentJSON("Infra", "shop", spec)}))
	s.awaitCached(t, "shop")
	edit := func(spec string) string { return warnings(dryRun(patchOf(infras+"/shop", `{"spec":{`+spec+`}}`))) }
	const declared = `"contracts":[{"name":"front","ports":[{"name":"web","port":8080}]}]`
	require.Contains(t, edit(`"contracts":null`), "shop.example.net reaches no guest")
	require.Contains(t, edit(declared), "reachable without a link")
	require.Empty(t, edit(declared+","+strings.Replace(shopRoute, "8080", `8080,"access":"Public"`, 1)))
	require.Contains(t, warnings(request{method: http.MethodPost, path: groupPath + "/ephemeralinfras", body: deploymentJSON("EphemeralInfra", "shop", spec)}),
		"already uses the host shop.example.net")

	link := `8080,"links":[{"name":"alice","sha256":"` + v1alpha1.HashRouteToken("token") + `"}]`
	for _, path := range []string{infras + "/shop", groupPath + "/ephemeralinfras/shop"} {
		s.must(t, patchOf(path, `{"spec":{`+shopRoute+`}}`))
		require.Empty(t, warnings(dryRun(patchOf(path, `{"spec":{"routes":null}}`))))
		s.must(t, patchOf(path, `{"spec":{`+strings.Replace(shopRoute, "8080", `8080,"access":"Public"`, 1)+`}}`))
		require.Contains(t, warnings(patchOf(path, `{"spec":{"routes":null}}`)), "shop.example.net is removed")
		s.must(t, patchOf(path, `{"spec":{`+strings.Replace(shopRoute, "8080", link, 1)+`}}`))
		require.Contains(t, warnings(patchOf(path, `{"spec":{"routes":null}}`)), "its links no longer work")
	}
}
