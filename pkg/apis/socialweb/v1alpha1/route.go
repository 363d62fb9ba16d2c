package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

const (
	// MaxRoutes is the maximum number of routes in a deployment, and that of its TCP routes.
	MaxRoutes = 32
	// MaxRouteLinks is the maximum number of links in a route.
	MaxRouteLinks = 16
	// RouteLoginPath is the path of a link. Its query parameter "token" contains the token.
	RouteLoginPath = "/.infra/login"
)

// HashRouteToken returns the value of RouteLink.SHA256 for a token.
func HashRouteToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// Expired reports whether the link has stopped working at the given time.
func (l RouteLink) Expired(now time.Time) bool {
	return l.ExpiresAt != nil && !now.Before(l.ExpiresAt.Time)
}
