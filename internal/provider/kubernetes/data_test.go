//go:build e2e

package kubernetes

import (
	"fmt"
	"net"
	"testing"

	"socialweb.computer/infra-apiserver/internal/controller/check/checktest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A guest in a pod must support checks, backups, restores, pauses and fences. After its processes have been
// killed, the guest must start again with its files and without the fence.
func TestData(t *testing.T) {
	t.Parallel()
	w, key := newWorld(t), testguest.NewKey(t)
	p, d := w.provider(), large("web", 1)
	d.Spec.Workloads[0] = v1alpha1.Workload{Name: "main"}
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(key))}
	g := w.reconcile(p, d, 1, v1alpha1.GuestRunning)
	config := client.Config{Endpoint: net.JoinHostPort(g.Endpoints[0].Address, fmt.Sprint(g.Endpoints[0].Port)), HostKeys: g.SSHHostKeys, Signer: key}
	t.Run("checks", func(t *testing.T) { checktest.Run(t, config) })
	testtransfer.Dial(t, config).CheckAll()

	w.stop(d.Ref, g.Name)
	w.await(p, d.Ref, v1alpha1.GuestLost)
	w.reconcile(p, d, 2, v1alpha1.GuestRunning)
	testtransfer.Dial(t, config).Expect("stat -c %U /root/data/setuid; test ! -e /dev/.infra-guest", "keeper")
}
