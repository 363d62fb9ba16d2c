//go:build e2e

package install

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// serveDNS runs a minimal cluster DNS server that resolves only Services.
func serveDNS(t *testing.T, address string, cluster kubernetes.Interface) {
	t.Helper()
	conn, err := net.ListenPacket("udp", net.JoinHostPort(address, "53"))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		question := make([]byte, 512)
		for {
			n, from, err := conn.ReadFrom(question)
			if err != nil {
				return // the connection is closed
			}
			if reply := answer(t.Context(), cluster, question[:n]); reply != nil {
				_, _ = conn.WriteTo(reply, from) // the client retries
			}
		}
	}()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
}

// answer returns the response to a DNS query, or nil if the query is invalid.
func answer(ctx context.Context, cluster kubernetes.Interface, question []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(question) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	m.Response, m.Authoritative, m.Answers, m.Additionals = true, true, nil, nil
	addresses := addressesOf(ctx, cluster, q.Name.String())
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	for _, a := range addresses {
		if ip, err := netip.ParseAddr(a); err == nil && q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class}, Body: &dnsmessage.AResource{A: ip.As4()},
			})
		}
	}
	reply, err := m.Pack()
	if err != nil {
		return nil
	}
	return reply
}

// addressesOf returns the cluster IP of a Service, or the addresses of a headless Service's ready
// pods.
func addressesOf(ctx context.Context, cluster kubernetes.Interface, host string) []string {
	name, rest, _ := strings.Cut(host, ".")
	namespace, zone, _ := strings.Cut(rest, ".")
	if zone != "svc.cluster.local." {
		return nil
	}
	service, err := cluster.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	if service.Spec.ClusterIP != "None" {
		return []string{service.Spec.ClusterIP}
	}
	slices, err := cluster.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{LabelSelector: "kubernetes.io/service-name=" + name})
	if err != nil {
		return nil
	}
	var out []string
	for i := range slices.Items {
		for _, e := range slices.Items[i].Endpoints {
			if e.Conditions.Ready == nil || *e.Conditions.Ready {
				out = append(out, e.Addresses...)
			}
		}
	}
	return out
}
