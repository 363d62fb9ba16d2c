package routing

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/client/httpprobe"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAClosedPortIsFoundAfterManyOpenOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), routePortTimeout)
		defer cancel()
		dial := func(_ context.Context, port int) (net.Conn, error) {
			if port == 81 {
				return nil, guestclient.ErrPortClosed
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		closed := v1alpha1.Route{Port: 81}
		routes := append(slices.Repeat([]v1alpha1.Route{{Port: 80}}, v1alpha1.MaxRoutes-1), closed)
		require.Equal(t, []v1alpha1.Route{closed}, closedRoutes(ctx, dial, routes))
		require.NoError(t, ctx.Err())
	})
}

func TestOnlyAPortWithTLSIsReportedAsSuch(t *testing.T) {
	refuse := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	unknownName := httptest.NewUnstartedServer(refuse)
	unknownName.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, net.ErrClosed }}
	unknownName.StartTLS()
	for server, want := range map[*httptest.Server]bool{httptest.NewTLSServer(refuse): true, unknownName: true, httptest.NewServer(refuse): false} {
		dial := func(context.Context, int) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
		ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
		got, err := httpprobe.SpeaksOnlyTLS(ctx, dial, 443, "app.example.net")
		require.NoError(t, err)
		require.Equal(t, want, got, server.URL)
		cancel()
		server.Close()
	}
}
