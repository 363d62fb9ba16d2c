package v1alpha1

import "strings"

// These are the values of a contract's architecture and isolation.
const (
	ArchitectureAMD64 = "amd64"
	ArchitectureARM64 = "arm64"
	IsolationVM       = "vm"
)

// String returns text such as "arm64/container". It is empty if nothing is known.
func (p GuestPlatform) String() string {
	return strings.Trim(p.Architecture+"/"+p.Isolation, "/")
}
