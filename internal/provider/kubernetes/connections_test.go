//go:build e2e

package kubernetes

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A pod reaches a loopback port of another pod by its private name, although the kubelet manages /etc/hosts.
func TestConnectionBetweenPods(t *testing.T) {
	t.Parallel()
	w, key := newWorld(t), testguest.NewKey(t)
	p := w.provider()
	start := func(name string) client.Config {
		d := large(name, 1)
		d.Spec.Workloads[0] = v1alpha1.Workload{Name: "main"}
		d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(key))}
		g := w.reconcile(p, d, 1, v1alpha1.GuestRunning)
		return client.Config{Endpoint: net.JoinHostPort(g.Endpoints[0].Address, fmt.Sprint(g.Endpoints[0].Port)), HostKeys: g.SSHHostKeys, Signer: key}
	}
	deliver := func(to client.Config, table agent.Table) *testtransfer.Guest {
		g := testtransfer.Dial(t, to)
		settings, err := g.Client.Settings(t.Context())
		require.NoError(t, err)
		settings, err = g.Client.Update(t.Context(), agent.Update{Revision: settings.Revision, Table: &table})
		require.NoError(t, err)
		require.Empty(t, settings.Failures)
		return g
	}
	web, db := start("web"), start("db")
	target := deliver(db, agent.Table{Grants: []agent.Grant{{HostKey: web.HostKeys[0], Port: 8080}}})
	target.Run("echo private >/tmp/index.html; busybox httpd -p 127.0.0.1:8080 -h /tmp")
	caller := deliver(web, agent.Table{Targets: []agent.Target{{Name: "db", Ports: []agent.Forward{{Local: 80, Remote: 8080}}, Endpoint: db.Endpoint, HostKeys: db.HostKeys}}})
	caller.Expect("busybox wget -qO- http://db.internal/", "private")
}
