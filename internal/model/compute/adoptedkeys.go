package compute

import (
	"strings"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// AnnotationKeylessBaseline lets a change of an adopted guest's SSH keys be told from other changes, although its
// ComputeContract lacks the keys. The value is the guest's baseline, a slash, and the baseline without the keys.
const AnnotationKeylessBaseline = "infra.socialweb.computer/keyless-baseline"

// KeylessBaseline returns the value of AnnotationKeylessBaseline for the spec that a guest is assumed to have.
func KeylessBaseline(spec v1alpha1.ComputeContractSpec) string {
	baseline := spec.Baseline()
	spec.SSHAuthorizedKeys = nil
	return baseline + "/" + spec.Baseline()
}

// AdoptedWithOtherKeys reports whether an adopted guest is known to satisfy a spec, apart from its SSH keys.
func AdoptedWithOtherKeys(spec v1alpha1.ComputeContractSpec, c *v1alpha1.ComputeContract) bool {
	keyless, applies := strings.CutPrefix(c.Annotations[AnnotationKeylessBaseline], c.Annotations[v1alpha1.AnnotationBaseline]+"/")
	spec.SSHAuthorizedKeys = nil
	return applies && !spec.NeedsNewGuest(keyless, c.Status.Winner) && !WrongPlatform(&spec, c)
}
