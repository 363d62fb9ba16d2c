package kubernetes

import (
	"net/netip"
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

// allows reports whether an egress rule lets a guest reach an address and port. It evaluates the
// rule as a network plugin would.
func allows(r *networkingv1.NetworkPolicyEgressRule, address netip.Addr, port int) bool {
	within := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(address) }
	return slices.ContainsFunc(r.To, func(p networkingv1.NetworkPolicyPeer) bool {
		return within(p.IPBlock.CIDR) && !slices.ContainsFunc(p.IPBlock.Except, within)
	}) && (len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(p networkingv1.NetworkPolicyPort) bool { return p.Port.IntValue() == port }))
}

// TestPolicy checks that a guest can reach the internet and its nameservers, but no private
// address.
func TestPolicy(t *testing.T) {
	p, err := newProvider(t, func(c *Config) { c.Nameservers = append(c.Nameservers, []byte{10, 0, 0, 53}) })
	if err != nil {
		t.Fatal(err)
	}
	rules := p.policy().Spec.Egress
	for target, want := range map[string]bool{
		"1.1.1.1:443": true, "[2606:4700::1111]:443": true, "192.0.2.53:53": true, "10.0.0.53:53": true,
		"10.0.0.53:443": false, "10.96.0.1:443": false, "172.16.0.1:80": false, "192.168.1.1:80": false, "169.254.169.254:80": false,
		"100.64.0.1:80": false, "127.0.0.1:80": false, "[fd00::1]:80": false, "[fe80::1]:80": false, "[::1]:80": false,
	} {
		to := netip.MustParseAddrPort(target)
		if got := slices.ContainsFunc(rules, func(r networkingv1.NetworkPolicyEgressRule) bool { return allows(&r, to.Addr(), int(to.Port())) }); got != want {
			t.Errorf("%s: allowed = %t, want %t", target, got, want)
		}
	}
}
