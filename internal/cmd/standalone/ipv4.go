package standalone

import (
	"os"
	"strings"
)

// ipv4Routes is the main routing table of Linux.
const ipv4Routes = "/proc/net/route"

// warnWithoutIPv4 looks for a default route. An address would prove nothing, because a server without IPv4 can have
// one on Docker's bridge or in a private network.
func warnWithoutIPv4(r *report, routesFile string) {
	routes, err := os.ReadFile(routesFile)
	if err != nil { // Other systems have no such file.
		return
	}
	for line := range strings.Lines(string(routes)) {
		// The first fields are the interface, which is * if the route leads nowhere, and the destination.
		fields := strings.Fields(line)
		if len(fields) > 1 && fields[0] != "*" && fields[1] == "00000000" {
			return
		}
	}
	r.line("Network", "Warning: this machine has no default route for IPv4. Guests use only IPv4, so they cannot install packages or pull images here,\n"+
		"and your PDS or other hosts may be unreachable. Give the machine an IPv4 address, which can be behind NAT")
}
