// Package publicaddr reports whether an IP address is public.
package publicaddr

import "net/netip"

// Is reports whether the address a is a public unicast address, according to RFC 6890 and its
// registries. It returns false for loopback, private, shared (carrier-grade NAT), link-local,
// unique-local, multicast, documentation, benchmarking, reserved and unspecified addresses,
// including their IPv4-mapped forms. It also returns false for NAT64, 6to4 and Teredo addresses.
func Is(a netip.Addr) bool {
	a = a.Unmap()
	if !a.IsValid() || a.Zone() != "" || !a.IsGlobalUnicast() || a.IsPrivate() {
		return false
	}
	for _, p := range specialPrefixes {
		if p.Contains(a) {
			return false
		}
	}
	return true
}

// specialPrefixes are the special-purpose blocks that netip's predicates do not cover. The blocks
// 64:ff9b::/96, 2002::/16 and 2001::/32 embed an IPv4 address, and a translator would connect to
// that address. The address 168.63.129.16 is Azure's platform endpoint, which serves a virtual
// machine's configuration and secrets.
var specialPrefixes = mustPrefixes(
	"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24",
	"198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "240.0.0.0/4", "168.63.129.16/32",
	"::/96", "64:ff9b::/96", "64:ff9b:1::/48", "100::/64", "2001::/23", "2001:db8::/32",
	"2002::/16", "3fff::/20", "5f00::/16", "fec0::/10",
)

func mustPrefixes(ss ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(ss))
	for i, s := range ss {
		out[i] = netip.MustParsePrefix(s)
	}
	return out
}
