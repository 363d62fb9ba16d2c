//go:build e2e

package qemu_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// The test uses two MTUs, because a guest does not always use the MTU that the host announces. A
// user can lower the MTU, and older kernels ignore the announcement.
func TestDataArrivesIntactWithAnyMTU(t *testing.T) {
	dir, w := t.TempDir(), workload(t)
	w.Ports = []v1alpha1.WorkloadPort{{Name: "echo", Port: 8080}}
	r := testmachine.Rent(t, dir, "web", w)
	g := testmachine.Run(t, start(t, dir), r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, "cat /sys/class/net/eth0/mtu", "65520")
	r.Expect(&g, "busybox setsid nc -ll -p 8080 -e cat < /dev/null > /dev/null 2>&1 & until busybox netstat -ltn | busybox grep -q :8080; do sleep 1; done", "")
	for _, mtu := range []string{"65520", "1500"} {
		r.Expect(&g, "busybox ip link set eth0 mtu "+mtu, "")
		sent := make([]byte, 8<<20)
		_, _ = rand.Read(sent) // never fails
		conn, err := net.Dial("tcp", testmachine.Address(&g, "echo"))
		must(t, err)
		must(t, conn.SetDeadline(time.Now().Add(testwait.Timeout)))
		go func() { _, _ = conn.Write(sent) }() // the read reports a failure
		received := make([]byte, len(sent))
		if n, err := io.ReadFull(conn, received); err != nil || !bytes.Equal(received, sent) {
			t.Errorf("MTU %s: received %d bytes with error %v, want the %d bytes that were sent", mtu, n, err, len(sent))
		}
		must(t, conn.Close())
	}
}
