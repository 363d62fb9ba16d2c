package guestdata

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// changedPorts says which declared ports have another address after a move, or returns "". Either guest can be nil.
func changedPorts(g client.DeclaredGuest, old, next *v1alpha1.ComputeContract) string {
	if old == nil || next == nil {
		return ""
	}
	var changes []string
	for _, port := range next.Spec.Ports {
		was := endpointOf(old, port.Name)
		is := endpointOf(next, port.Name)
		if was != "" && is != "" && was != is {
			changes = append(changes, fmt.Sprintf("port %d is now at %s instead of %s", port.Port, is, was))
		}
	}
	if len(changes) == 0 {
		return ""
	}
	return fmt.Sprintf("the host has chosen new addresses: %s. For a port that stays the same, run: kubectl infra expose %s PORT --tcp --public",
		printable.Line(strings.Join(changes, ", and ")), g.Args())
}

func endpointOf(cc *v1alpha1.ComputeContract, name string) string {
	for _, e := range cc.Status.Endpoints {
		if e.Name == name {
			return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))
		}
	}
	return ""
}
