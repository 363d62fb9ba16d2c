package harness

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
)

func (p *Plane) layout() testplane.Layout {
	return testplane.Layout{
		PKIDir:            p.file("pki"),
		Etcd:              p.EtcdURL(),
		ServiceRange:      p.net.cidr(),
		APIServer:         netip.MustParseAddrPort(p.net.addr(apiServerHost, apiServerPort)),
		ControllerManager: netip.MustParseAddrPort(p.net.addr(controllerManagerHost, controllerManagerPort)),
	}
}

// startEtcd starts the etcd that kube-apiserver and the replicas share. It disables fsync, because
// the data is temporary.
func (p *Plane) startEtcd(ctx context.Context) error {
	client := "http://" + p.net.addr(etcdHost, etcdPort)
	peer := "http://" + p.net.addr(etcdHost, etcdPeerPort)
	var err error
	p.Etcd, err = p.start("etcd", "etcd",
		"--name=e2e", "--data-dir="+p.file("etcd"), "--unsafe-no-fsync", "--log-level=warn",
		"--watch-progress-notify-interval=5s", // Idle watches require this for bookmarks.
		"--listen-client-urls="+client, "--advertise-client-urls="+client,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=e2e="+peer)
	if err != nil {
		return err
	}
	return p.Etcd.Await(ctx, func(ctx context.Context) error {
		return getOK(ctx, http.DefaultClient, client+"/readyz")
	})
}

func (p *Plane) startAPIServer(ctx context.Context) error {
	flags, err := p.layout().APIServerFlags(ctx, p.binary("kube-apiserver"))
	if err != nil {
		return err
	}
	p.APIServer, err = p.start("kube-apiserver", "kube-apiserver", slices.Concat(flags, p.expand(p.options.APIServerFlags))...)
	if err != nil {
		return err
	}
	client, err := rest.HTTPClientFor(p.Config())
	if err != nil {
		return err
	}
	return p.APIServer.Await(ctx, func(ctx context.Context) error {
		return getOK(ctx, client, p.URL()+"/readyz")
	})
}

// RestartAPIServer kills kube-apiserver if it is running, starts it again, and waits until it serves this API.
func (p *Plane) RestartAPIServer(t testing.TB) {
	t.Helper()
	p.APIServer.Kill()
	if err := p.startAPIServer(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.Available(t, true)
}

func (p *Plane) startControllerManager(ctx context.Context) error {
	flags := p.layout().ControllerManagerFlags(p.file("kcm.kubeconfig"))
	var err error
	p.ControllerManager, err = p.start("kube-controller-manager", "kube-controller-manager", slices.Concat(flags, p.expand(p.options.ControllerManagerFlags))...)
	if err != nil {
		return err
	}
	client, err := rest.HTTPClientFor(&rest.Config{TLSClientConfig: rest.TLSClientConfig{CAData: p.pki.Cluster.PEM}})
	if err != nil {
		return err
	}
	return p.ControllerManager.Await(ctx, func(ctx context.Context) error {
		return getOK(ctx, client, "https://"+p.net.addr(controllerManagerHost, controllerManagerPort)+"/healthz")
	})
}

func (p *Plane) expand(flags []string) []string {
	out := make([]string, len(flags))
	for i, f := range flags {
		out[i] = strings.ReplaceAll(f, "{dir}", p.dir)
	}
	return out
}

// getOK sends a GET request and returns an error unless the status is 200.
func getOK(ctx context.Context, client *http.Client, url string) error {
	_, err := testhttp.GetOK(ctx, client, url)
	return err
}
