package vm

import (
	"net"
	"net/netip"
	"testing"
)

// A machine reaches the internet, and of the rest what its provider allows.
func TestReach(t *testing.T) {
	m := &Machine{Reach: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}}
	for address, want := range map[string]bool{
		"1.1.1.1": true, "10.1.2.3": true, "10.2.0.1": false, "127.0.0.1": false, "169.254.169.254": false, "192.168.1.1": false, "100.64.0.1": false,
	} {
		if got := m.reach(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: %v, want %v", address, got, want)
		}
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		if p := netip.MustParsePrefix(a.String()); m.reach(p.Addr()) || !ofThisHost(p.Addr()) {
			t.Errorf("%s is the host's, and reached", p.Addr())
		}
	}
}
