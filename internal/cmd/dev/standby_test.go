//go:build postgres

package dev_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

// In this test, PostgreSQL's synchronous standby is down. Every write must fail with status 504,
// but reads must still succeed.
func TestWritesWithoutTheStandby(t *testing.T) {
	primary, o := testpostgres.New(t), dev.NewOptions()
	standby := primary.Standby(t, true)
	o.DataDir, o.Port, o.PDSPort, o.Controller, o.Out, o.Database = t.TempDir(), 0, 0, false, io.Discard, primary.DSN()
	ready, ended := make(chan dev.Info, 1), make(chan error, 1)
	o.Ready = func(i dev.Info) { ready <- i }
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { ended <- dev.Run(ctx, o) }()
	var info dev.Info
	select {
	case info = <-ready:
		t.Cleanup(func() { t.Logf("the server stopped: %v", <-ended) })
	case err := <-ended:
		t.Fatal(err)
	}
	config, err := clientcmd.BuildConfigFromFlags("", info.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	expect := func(method, path, body string, code int, text string) {
		request, _ := http.NewRequestWithContext(ctx, method, config.Host+"/apis/"+path, strings.NewReader(body))
		response, err := client.Do(request)
		if err != nil {
			t.Error(err)
			return
		}
		defer response.Body.Close() //nolint:errcheck // it is only read
		if got, _ := io.ReadAll(response.Body); response.StatusCode != code || !strings.Contains(string(got), text) {
			t.Errorf("%s %s %s: %d %s, want %d and %q", method, path, body, response.StatusCode, got, code, text)
		}
	}
	const infras, quotas = "socialweb.computer/v1alpha1/infras", "hosting.socialweb.computer/v1alpha1/tenantquotas"
	const quota = `{"hard":{"guests":1}}`
	expect(http.MethodPost, quotas, `{"metadata":{"name":"did:web:kept.example.com"},"spec":`+quota+`}`, http.StatusCreated, "")

	standby.Stop(syscall.SIGQUIT)
	var requests sync.WaitGroup
	for name, c := range map[string]struct{ path, spec string }{
		"public":                {infras, `{"contracts":[{"name":"a"}]}`},
		"private":               {infras, `{"private":true,"contracts":[{"name":"a"}]}`},
		"did:web:a.example.com": {quotas, quota},
	} {
		requests.Go(func() {
			expect(http.MethodPost, c.path, `{"metadata":{"name":"`+name+`"},"spec":`+c.spec+`}`, http.StatusGatewayTimeout, "synchronous standby")
			expect(http.MethodGet, c.path+"/"+name, "", http.StatusNotFound, "")
		})
	}
	expect(http.MethodDelete, quotas+"/did:web:kept.example.com", "", http.StatusGatewayTimeout, "synchronous standby")
	expect(http.MethodGet, quotas+"/did:web:kept.example.com", "", http.StatusOK, "")
	requests.Wait()
	if err := standby.Start(); err != nil {
		t.Fatal(err)
	}
}
