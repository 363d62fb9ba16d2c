package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RouteAccess controls who can use a route.
// +enum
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
	// +required
	Host string `json:"host"`
	// contract names the contract whose guest receives the requests.
	// +required
	Contract string `json:"contract"`
	// port is a TCP port on the guest's loopback interface, 1 to 65535. Do not declare it in the
	// contract's ports, because a declared port is reachable without the gateway.
	// +required
	Port int32 `json:"port"`
	// access is Private (the default) or Public. A private route requires the token of a link.
	// +optional
	// +default="Private"
	Access RouteAccess `json:"access,omitempty"`
	// links lists up to 16 tokens that open a private route. Remove a link to revoke it.
	// +optional
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Links []RouteLink `json:"links,omitempty" patchStrategy:"merge" patchMergeKey:"name"`
	// asLocalhost presents requests to the service as if they were for localhost, which development
	// servers require. It replaces the Host header, and an Origin header that is the route's own. Only a
	// private route can set it.
	// +optional
	AsLocalhost bool `json:"asLocalhost,omitempty"`
}

// RouteLink describes a token that opens a private route. The token itself is not stored.
type RouteLink struct {
	// name identifies the link within its route. It is a DNS label.
	// +required
	Name string `json:"name"`
	// sha256 is the SHA-256 hash of the token's text, as 64 lower-case hexadecimal digits.
	// +required
	SHA256 string `json:"sha256"`
	// expiresAt is when the link stops working. If omitted, the link works until you remove it.
	// +optional
	ExpiresAt *metav1.Time `json:"expiresAt,omitempty"`
}

// TCPRoute opens a TCP port at the gateway's address to everyone. The gateway forwards each connection
// over SSH to a service in a guest, which therefore sees a local address instead of the client's.
type TCPRoute struct {
	// listen is the gateway's port, 1 to 65535. The installation must allow it. If two deployments use
	// the same port, the route that had it first keeps it.
	// +required
	Listen int32 `json:"listen"`
	// contract names the contract whose guest receives the connections.
	// +required
	Contract string `json:"contract"`
	// port is a TCP port on the guest's loopback interface, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}

// TCPRouteStatus describes a port of the gateway.
type TCPRouteStatus struct {
	// listen is the gateway's port.
	// +required
	Listen int32 `json:"listen"`
	// reason is Listening, PortNotAllowed or PortTaken.
	// +required
	Reason string `json:"reason"`
	// address is the IP address at which the gateway listens. It is empty for all addresses of its machine.
	// +optional
	Address string `json:"address,omitempty"`
	// message says why the gateway does not listen, or who cannot reach the open port.
	// +optional
	Message string `json:"message,omitempty"`
}
