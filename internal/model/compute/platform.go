package compute

import (
	"cmp"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Platform returns what a guest is known to run on. The guest's own report of its architecture takes
// precedence over the bid.
func Platform(c *v1alpha1.ComputeContract) v1alpha1.GuestPlatform {
	p := ptr.Deref(c.Status.Platform, v1alpha1.GuestPlatform{})
	if OwnsData(c) {
		p.Architecture = cmp.Or(Data(c).Architecture, p.Architecture)
	}
	return p
}

// Local reports whether a guest is known to be only a process, which uses the programs of its host.
func Local(c *v1alpha1.ComputeContract) bool { return Platform(c).Isolation == "process" }

// WrongPlatform reports whether a guest is known to lack the architecture or the isolation that a spec requires.
func WrongPlatform(spec *v1alpha1.ComputeContractSpec, guest *v1alpha1.ComputeContract) bool {
	p := Platform(guest)
	return Contradicts(spec.Architecture, p.Architecture) || Contradicts(spec.Isolation, p.Isolation)
}

// RequiredArchitecture returns the architecture that a contract names, or else that of its data, or "".
func RequiredArchitecture(c *v1alpha1.ComputeContract) string {
	return cmp.Or(c.Spec.Architecture, Data(c).Architecture)
}

// Contradicts reports whether two values are both known, and differ.
func Contradicts(a, b string) bool { return a != "" && b != "" && a != b }
