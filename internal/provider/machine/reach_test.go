package machine

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
)

// The test evaluates the policy and connects to nothing.
func TestRoute(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/guests/web", filepath.Join(dir, "20001")); err != nil {
		t.Fatal(err)
	}
	published, err := openShared(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer published.Close() //nolint:errcheck // only read
	const own, same = "5.5.5.5", "="
	for _, c := range []struct{ host, protocol, to, want string }{
		{own, "tcp", "1.1.1.1:443", same},
		{own, "udp", "1.1.1.1:53", same},
		{own, "tcp", "1.1.1.1:25", ""},
		{own, "udp", "1.1.1.1:25", ""},
		{own, "tcp", "10.1.2.3:25", same},
		{own, "tcp", "10.2.0.1:20001", ""},
		{own, "tcp", "127.0.0.1:20001", ""},
		{own, "tcp", "169.254.169.254:80", ""},
		{own, "tcp", "168.63.129.16:80", ""},
		{own, "tcp", "100.64.0.1:80", ""},
		{own, "tcp", "192.168.127.1:20001", ""},
		{own, "tcp", own + ":20001", same},
		{own, "udp", own + ":20001", ""},
		{own, "tcp", own + ":20002", ""},
		{own, "tcp", own + ":22", ""},
		{"10.9.9.9", "tcp", "10.9.9.9:20001", same},
		{"10.9.9.9", "tcp", own + ":20001", ""},
		{"0.0.0.0", "tcp", own + ":20001", same},
		{"0.0.0.0", "tcp", "10.2.0.1:20001", ""},
		{"127.0.0.1", "tcp", "192.168.127.1:20001", "127.0.0.1:20001"},
		{"127.0.0.1", "tcp", "192.168.127.1:20002", ""},
		{"127.0.0.1", "tcp", "1.1.1.1:20001", same},
	} {
		p := &policy{
			reach: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}, blocked: []uint16{25}, published: published, host: netip.MustParseAddr(c.host),
			own: func(a netip.Addr) bool { return a.String() == own },
		}
		got := ""
		if to, ok := p.route(c.protocol, netip.MustParseAddrPort(c.to)); ok && to.String() == c.to {
			got = same
		} else if ok {
			got = to.String()
		}
		if got != c.want {
			t.Errorf("%+v: route = %q, want %q", c, got, c.want)
		}
	}
}

func TestTheHostKnowsItsAddresses(t *testing.T) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		if p := netip.MustParsePrefix(a.String()); !ofThisHost(p.Addr()) {
			t.Errorf("ofThisHost(%s) = false, want true", p.Addr())
		}
	}
}

func TestSharedPortsOfARelay(t *testing.T) {
	denied := &Denied{Advertised: []netip.Addr{netip.MustParseAddr("6.6.6.6")}, Public: netip.MustParseAddr("7.7.7.7"), SharedPorts: [2]int{20000, 29999}}
	p := &policy{denied: func() *Denied { return denied }, own: func(netip.Addr) bool { return false }}
	for to, want := range map[string]bool{"6.6.6.6:20000": true, "6.6.6.6:29999": true, "6.6.6.6:30000": false, "6.6.6.6:22": false, "7.7.7.7:20000": false} {
		_, tcp := p.route("tcp", netip.MustParseAddrPort(to))
		_, udp := p.route("udp", netip.MustParseAddrPort(to))
		if tcp != want || udp {
			t.Errorf("%s: TCP is allowed: %t, want %t; UDP is allowed: %t", to, tcp, want, udp)
		}
	}
}

func TestGuestsReachOnlyTheGatewayOfTheirHost(t *testing.T) {
	denied := &Denied{Advertised: []netip.Addr{netip.MustParseAddr("6.6.6.6")}, GatewayPorts: []uint16{443, 80}}
	p := &policy{
		denied: func() *Denied { return denied },
		own:    func(a netip.Addr) bool { return a.String() == "5.5.5.5" || a.IsLoopback() },
		local:  func() netip.Addr { return netip.MustParseAddr("5.5.5.5") },
	}
	for to, want := range map[string]string{
		"5.5.5.5:443": "5.5.5.5:443", "5.5.5.5:80": "5.5.5.5:80", "6.6.6.6:443": "5.5.5.5:443",
		"5.5.5.5:22": "", "6.6.6.6:8443": "", "127.0.0.1:443": "", "10.0.0.1:443": "",
	} {
		got := ""
		if target, ok := p.route("tcp", netip.MustParseAddrPort(to)); ok {
			got = target.String()
		}
		if _, udp := p.route("udp", netip.MustParseAddrPort(to)); got != want || udp {
			t.Errorf("%s: TCP leads to %q, want %q; UDP is allowed: %t", to, got, want, udp)
		}
	}
}
