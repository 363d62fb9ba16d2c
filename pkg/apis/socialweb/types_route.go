package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RouteAccess controls who can use a route.
type RouteAccess string

const (
	// RoutePrivate admits only requests that have the token of one of the route's links.
	RoutePrivate RouteAccess = "Private"
	// RoutePublic admits every request.
	RoutePublic RouteAccess = "Public"
)

// Route gives a DNS name to an HTTP service in a guest. The gateway forwards the requests for that
// name over SSH.
type Route struct {
	// host is a lower-case DNS name, without a wildcard, scheme or port. It cannot be an IP address.
	// If two deployments use the same host, the route that had it first keeps it.
	Host string
	// contract names the contract whose guest receives the requests.
	Contract string
	// port is a TCP port on the guest's loopback interface, 1 to 65535. Do not declare it in the
	// contract's ports, because a declared port is reachable without the gateway.
	Port int32
	// access is Private (the default) or Public. A private route requires the token of a link.
	Access RouteAccess
	// links lists up to 16 tokens that open a private route. Remove a link to revoke it.
	Links []RouteLink
	// asLocalhost presents requests to the service as if they were for localhost, which development
	// servers require. It replaces the Host header, and an Origin header that is the route's own. Only a
	// private route can set it.
	AsLocalhost bool
}

// RouteLink describes a token that opens a private route. The token itself is not stored.
type RouteLink struct {
	// name identifies the link within its route. It is a DNS label.
	Name string
	// sha256 is the SHA-256 hash of the token's text, as 64 lower-case hexadecimal digits.
	SHA256 string
	// expiresAt is when the link stops working. If omitted, the link works until you remove it.
	ExpiresAt *metav1.Time
}

// TCPRoute opens a TCP port at the gateway's address to everyone. The gateway forwards each connection
// over SSH to a service in a guest, which therefore sees a local address instead of the client's.
type TCPRoute struct {
	// listen is the gateway's port, 1 to 65535. The installation must allow it. If two deployments use
	// the same port, the route that had it first keeps it.
	Listen int32
	// contract names the contract whose guest receives the connections.
	Contract string
	// port is a TCP port on the guest's loopback interface, 1 to 65535.
	Port int32
}

// TCPRouteStatus describes a port of the gateway.
type TCPRouteStatus struct {
	// listen is the gateway's port.
	Listen int32
	// reason is Listening, PortNotAllowed or PortTaken.
	Reason string
	// address is the IP address at which the gateway listens. It is empty for all addresses of its machine.
	Address string
	// message says why the gateway does not listen, or who cannot reach the open port.
	Message string
}
