package kubectlinfra

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"socialweb.computer/infra-apiserver/internal/client"
)

// The first part of an argument is neither a type nor a deployment. The commands that accept a
// missing object must not succeed silently.
func testMisspelledType(t *testing.T, p plugin) {
	const want = `"einfs" is neither a deployment nor a supported resource type`
	for command, code := range map[string]int{"wait einfs/batch --for=delete": 1, "delete einfs/batch --ignore-not-found": 0} {
		r := p.do(t.Context(), strings.Fields(command)...)
		assert.Equal(t, code, r.code, command)
		assert.Contains(t, r.err, want, command)
	}
	assertConditionMet(t, p.do(t.Context(), "wait", "infra/einfs/batch", "--for=delete"), "infra.socialweb.computer/einfs")
}

// An Infra without finalizers is deleted while a client waits for its guest. The wait must end.
func testDeletedWhileAwaited(t *testing.T, p plugin) {
	p.create(t, "vanishing", contracts("a")...)
	p.run(t, "request", "vanishing")
	c, err := client.New(p.Config)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	remove := sync.OnceFunc(func() { assert.NoError(t, c.API.Infras().Delete(ctx, "vanishing", metav1.DeleteOptions{})) })
	d, err := c.Deployment(ctx, client.Target{Kind: client.Infras, Name: "vanishing"})
	require.NoError(t, err)
	_, err = c.AwaitReady(ctx, client.DeclaredGuest{Deployment: d, Contract: "a"}, &client.DataOptions{Report: func(client.Progress) { remove() }})
	require.True(t, client.IsAbsent(err), "error = %v, want NotFound", err)
}

// The server has no Infra, and either forbids or does not serve EphemeralInfras. Each command must
// keep its exit code, and must say what it could not check.
func TestUncheckedEphemeralInfrasAreReported(t *testing.T) {
	t.Parallel()
	for _, refusal := range []int{http.StatusForbidden, http.StatusNotFound} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/ephemeralinfras/") {
				w.WriteHeader(refusal)
				return
			}
			status := apierrors.NewNotFound(schema.GroupResource{Resource: "infras"}, path.Base(r.URL.Path)).Status()
			status.Kind, status.APIVersion = "Status", "v1"
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusNotFound)
			assert.NoError(t, json.NewEncoder(w).Encode(status))
		}))
		t.Cleanup(server.Close)
		for command, code := range map[string]int{"wait a --for=delete": 0, "delete a --ignore-not-found": 0, "delete a": 1, "stop a/b": 1} {
			r := runOffline(t, append(strings.Fields(command), emptyKubeconfig(t), "--server", server.URL)...)
			assert.Equal(t, code, r.code, command)
			assert.Contains(t, r.err, "EphemeralInfras could not be checked", command)
		}
	}
}

// The arguments name two guests in different forms. The copy must be refused, unless the source is
// an existing local file.
func TestSCPRefusesTwoGuests(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("a:b", nil, 0o600))
	for args, want := range map[string]string{
		"web/front:/f dev:": "different guests", "dev:/f web/front:": "different guests", "a:b web/front:": "no kubeconfig",
	} {
		assert.Contains(t, runOffline(t, append([]string{"scp", emptyKubeconfig(t)}, strings.Fields(args)...)...).err, want, args)
	}
}

func TestUnknownCommandsGetSuggestions(t *testing.T) {
	for command, want := range map[string]string{
		"get infras": "list", "shell dev": "ssh", "info dev": "tree", "launch --name dev": "create", "lsit -o wide": "list", "host evcit a --now": "evict",
	} {
		assert.Regexp(t, "^error: unknown command .*; similar commands: .*"+want, runOffline(t, strings.Fields(command)...).err)
	}
}
