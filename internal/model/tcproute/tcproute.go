// Package tcproute says what the entries of spec.tcpRoutes and status.tcpRoutes mean.
package tcproute

import (
	"slices"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the reasons of a TCPRouteStatus.
const (
	ReasonListening  = "Listening"
	ReasonNotAllowed = "PortNotAllowed"
	ReasonTaken      = "PortTaken"
)

// keyPrefix has upper case and a slash, so that no host and no Host header equals a key.
const keyPrefix = "TCP/"

// Key returns what a TCP route claims, as a route claims its host. It is the route's key in status.routedSince.
func Key(listen int32) string { return keyPrefix + strconv.Itoa(int(listen)) }

// Listen returns the port of a Key. It returns 0 and false for the host of a route.
func Listen(key string) (listen int32, isKey bool) {
	number, found := strings.CutPrefix(key, keyPrefix)
	if !found {
		return 0, false
	}
	port, err := strconv.ParseUint(number, 10, 16)
	return int32(port), err == nil
}

// AsRoute returns a TCP route as a public route whose host is its Key.
func AsRoute(r v1alpha1.TCPRoute) v1alpha1.Route {
	return v1alpha1.Route{Host: Key(r.Listen), Contract: r.Contract, Port: r.Port, Access: v1alpha1.RoutePublic}
}

// AllRoutes returns a spec's routes, followed by its TCP routes in the form of AsRoute.
func AllRoutes(spec *v1alpha1.InfraSpec) []v1alpha1.Route {
	routes := slices.Clone(spec.Routes)
	for _, r := range spec.TCPRoutes {
		routes = append(routes, AsRoute(r))
	}
	return routes
}

// Describe names the host of a route, or the port of a Key, in a message.
func Describe(host string) string {
	if listen, isKey := Listen(host); isKey {
		return "the gateway's port " + strconv.Itoa(int(listen))
	}
	return host
}

// StatusOf returns the state of a port, or nil if no gateway has reported it.
func StatusOf(status *v1alpha1.InfraStatus, listen int32) *v1alpha1.TCPRouteStatus {
	for i := range status.TCPRoutes {
		if status.TCPRoutes[i].Listen == listen {
			return &status.TCPRoutes[i]
		}
	}
	return nil
}
