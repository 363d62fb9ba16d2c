//go:build e2e

package qemu_test

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// In this test, the machine connects only to a server that the test starts on the host's own
// address.
func TestIsolation(t *testing.T) {
	const extensions = `echo extensions=$(busybox grep -c -w -E 'vmx|svm' /proc/cpuinfo)`
	dir, w := t.TempDir(), workload(t)
	w.Ports = []v1alpha1.WorkloadPort{{Name: "echo", Port: 8080}}
	url, own := testmachine.PrivateServer(t)
	reach := func(c *machinehost.Config) { c.Reach = []netip.Prefix{own} }
	r, first := testmachine.Rent(t, dir, "web", w), start(t, dir, reach, func(c *machinehost.Config) { c.StopGuestsOnExit = false })
	t.Cleanup(func() { must(t, start(t, dir).Close()) })
	g := testmachine.Run(t, first, r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, extensions, "extensions=0")
	r.Expect(&g, "echo client=$SSH_CLIENT", "client=24")

	r.Expect(&g, `mkdir -p /www/cgi-bin && printf '#!/bin/sh\necho\necho $REMOTE_ADDR' >/www/cgi-bin/who && chmod +x /www/cgi-bin/who && busybox httpd -p 8080 -h /www`, "")
	conn, err := machinehost.Dialer(machinehost.DefaultFirstUID)(t.Context(), testmachine.Address(&g, "echo"), netip.MustParseAddr("203.0.113.9"))
	must(t, err)
	defer conn.Close() //nolint:errcheck // the reply is checked
	_, err = io.WriteString(conn, "GET /cgi-bin/who HTTP/1.0\r\n\r\n")
	must(t, err)
	reply, err := io.ReadAll(conn)
	must(t, err)
	require.Contains(t, string(reply), "203.0.113.9")

	probe := fmt.Sprintf("busybox ping -c 1 -W 3 %s >/dev/null; echo ping=$?; wget -q -O /dev/null %s 2>/dev/null; echo tcp=$?", own.Addr(), url)
	r.Expect(&g, probe, "ping=0\ntcp=0")
	must(t, first.Close())
	next := start(t, dir, reach, func(c *machinehost.Config) { c.Deny, c.NestedVirtualization = []netip.Prefix{own}, true })
	testwait.Until(t, "the running guest follows the deny list", func() error {
		if got, err := r.Shell(&g, probe); !strings.Contains(got, "ping=1\ntcp=1") {
			return fmt.Errorf("got %q (%w), want both to fail", got, err)
		}
		return nil
	})

	r.Spec.RestartToken, r.Generation = "again", 2
	g = testmachine.Run(t, next, r.Deployment, 2, v1alpha1.GuestRunning)
	if warning, err := next.Warning(t.Context()); err == nil && warning != nil && warning.Reason == qemu.ReasonEmulated {
		r.Expect(&g, extensions, "extensions=1") // With KVM, the host's kernel can disable nesting.
	}
}
