package controller

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// The cluster grants no Lease, and its lists are unavailable at first. The standby replica must serve
// the gateway, and must become ready only when the gateway's caches have synced. It must also open an allowed TCP port.
func TestGatewayRunsOnAStandby(t *testing.T) {
	var up atomic.Bool
	tcpAddress, err := testport.Free()
	require.NoError(t, err)
	_, tcpPort, _ := net.SplitHostPort(tcpAddress)
	items := map[string]string{"Infra": `{"metadata":{"name":"git"},"spec":{"tcpRoutes":[{"listen":` + tcpPort + `,"contract":"guest","port":22}]}}`}
	kinds := map[string]string{"infras": "Infra", "ephemeralinfras": "EphemeralInfra", "computecontracts": "ComputeContract"}
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := kinds[filepath.Base(r.URL.Path)]
		if kind == "" || !up.Load() || r.URL.Query().Has("watch") {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion":"socialweb.computer/v1alpha1","kind":"%sList","items":[%s]}`, kind, items[kind])
	}))
	t.Cleanup(cluster.Close)
	o := NewOptions()
	o.GatewayTCPPorts = []string{tcpPort}
	o.Kubeconfig, o.Events = filepath.Join(t.TempDir(), "kubeconfig"), false
	require.NoError(t, os.WriteFile(o.Kubeconfig, fmt.Appendf(nil,
		`{"current-context":"c","contexts":[{"name":"c","context":{"cluster":"c"}}],"clusters":[{"name":"c","cluster":{"server":%q}}]}`, cluster.URL), 0o600))
	for _, address := range []*string{&o.Gateway.Listen, &o.HealthAddress} {
		*address, err = testport.Free()
		require.NoError(t, err)
	}
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, Run(t.Context(), o)) })
	t.Cleanup(running.Wait)
	await := func(url string, status int) {
		testwait.Until(t, url, func() error {
			answer, err := testhttp.Get(t.Context(), http.DefaultClient, "http://"+url)
			if err != nil {
				return err
			}
			return answer.Want(status)
		})
	}
	await(o.Gateway.Listen, http.StatusServiceUnavailable)
	await(o.HealthAddress+"/readyz", http.StatusServiceUnavailable)
	up.Store(true)
	await(o.Gateway.Listen, http.StatusNotFound)
	await(o.HealthAddress+"/readyz", http.StatusOK)
	testwait.Until(t, "the TCP port", func() error {
		conn, err := net.Dial("tcp", tcpAddress)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
