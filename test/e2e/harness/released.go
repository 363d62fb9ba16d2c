package harness

import (
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
)

// Tests in other modules cannot import the internal packages that define these types.
type (
	// Authority is a certificate authority.
	Authority = testplane.Authority
	// Pair is a certificate with its key, as PEM.
	Pair = testplane.Pair
	// Process is a program that the harness has started.
	Process = testchild.Process
)

// NewAuthority returns a self-signed certificate authority.
func NewAuthority(name string) (*testplane.Authority, error) { return testplane.NewAuthority(name) }
