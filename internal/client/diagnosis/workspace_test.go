package diagnosis

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/problem"
)

// readLaggingServer reads a server that has one object of each resource. The object is named "stale"
// in the server's cache, and "current" otherwise. Only the cache can serve the unavailable resources.
func readLaggingServer(t *testing.T, unavailable ...string) *problem.Workspace {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := "current"
		if r.URL.Query().Get("resourceVersion") == "0" {
			name = "stale"
		} else if slices.Contains(unavailable, path.Base(r.URL.Path)) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"items": [{"metadata": {"name": %q}}]}`, name)
	}))
	defer server.Close()
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	return ReadWorkspace(t.Context(), c, c)
}

// A command such as `backup` can report a failure before the server's cache has it.
func TestWorkspaceIsCurrentAlthoughTheCacheLags(t *testing.T) {
	w := readLaggingServer(t)
	require.Empty(t, w.Unread)
	assert.NotNil(t, w.Contracts["current"])
	assert.Equal(t, "current", w.Repos[0].Name)
	assert.Equal(t, "current", w.Offers[0].Name)
	assert.Equal(t, "current", w.Hosted[0].Name)
}

func TestOutageOfThePDSHidesNoDeployment(t *testing.T) {
	w := readLaggingServer(t, "infras", "ephemeralinfras")
	assert.Empty(t, w.Unread)
	assert.Len(t, w.Deployments, 2)
}

func TestOutageOfTheStoreIsAProblem(t *testing.T) {
	// The first failure stands for the other kinds, because each request would wait for its own timeout.
	w := readLaggingServer(t, "atprotorepos")
	var unreadable []string
	for _, p := range problem.List(w, time.Now()) {
		if p.Reason == problem.ReasonUnreadable {
			unreadable = append(unreadable, p.Object)
		}
	}
	assert.ElementsMatch(t, []string{"atprotorepos", "computecontracts", "computeoffers", "manageddeployments"}, unreadable)
	assert.Len(t, w.Deployments, 2)
}
