package client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestWaitEndsWithTheMissingPermission(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"list", "watch"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("watch") != (verb == "watch") {
				w.WriteHeader(http.StatusBadRequest) // An informer whose first watch fails sends a list.
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,"message":"cannot `+verb+` infras"}`)
		}))
		t.Cleanup(server.Close)
		c, err := New(&rest.Config{Host: server.URL})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
		t.Cleanup(cancel)
		err = c.AwaitGuest(ctx, view.AsDeployment(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}), "front")
		require.ErrorContains(t, err, "cannot "+verb+" infras")
		require.NoError(t, ctx.Err())
	}
}
