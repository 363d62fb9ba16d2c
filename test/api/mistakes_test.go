package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestWarningsAboutCostlyMistakes(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const path = infras + "/shop"
	manifest := deploymentJSON("Infra", "shop", `"contracts":[{"name":"front","data":{"paths":["/srv"]}}],"backups":[{"contract":"front"}],`+shopRoute)
	e.must(t, request{method: http.MethodPost, path: infras, body: manifest})
	edit := func(patch string) string {
		return strings.Join(e.must(t, patchOf(path, patch)).header.Values("Warning"), "\n")
	}
	warnsOnce := func(patch, want string) {
		t.Helper()
		require.Contains(t, edit(patch), want)
		require.Empty(t, edit(patch))
	}
	route := func(host, access string) string {
		return fmt.Sprintf(`{"spec":{"routes":[{"host":%q,"contract":"front","port":8080,"access":%q}]}}`, host, access)
	}

	require.Empty(t, edit(route("shop.example.net", "Public")))
	warnsOnce(fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, corev1.LastAppliedConfigAnnotation, manifest), "the route stays public")
	require.Empty(t, edit(route("shop.example.net", "Private")))
	warnsOnce(route("shop.example.net", "Public"), "the route stays public")

	var handle string
	waitFor(t, "the handle", func() error {
		repo := decode[v1alpha1.AtprotoRepo](t, e.must(t, request{method: http.MethodGet, path: groupPath + "/atprotorepos/" + e.repo.Name + "?resourceVersion=0"}).body)
		if handle = repo.Status.Handle; handle == "" {
			return fmt.Errorf("status = %+v", repo.Status)
		}
		return nil
	})
	warnsOnce(`{"spec":{"routes":null}}`, "the public route for shop.example.net is removed")
	require.Empty(t, edit(route(handle, "Private")))
	warnsOnce(route(handle, "Public"), "could claim that identity")

	require.Empty(t, edit(`{"spec":{"backups":[{"contract":"front","secretRef":{"name":"first"}}]}}`))
	e.merge(t, path+"/status", `{"status":{"data":[{"contract":"front","backups":[{"id":"0123abcd0123abcd","time":"2026-01-01T00:00:00Z"}]}]}}`)
	warnsOnce(`{"spec":{"backups":[{"contract":"front","secretRef":{"name":"second"}}]}}`, "not moved or re-encrypted")

	warnsOnce(`{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Namespace","name":"shop","uid":"1"}]}}`, "no garbage collector")
}
