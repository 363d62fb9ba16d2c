package lifecycle

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// contractSpec returns the spec of the ComputeContract for a contract, without the power request.
func contractSpec(d *Deployment, c *v1alpha1.Contract) *v1alpha1.ComputeContractSpec {
	spec := &v1alpha1.ComputeContractSpec{
		VMName: c.VMName, BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs, SSHAuthorizedKeys: c.SSHAuthorizedKeys,
		UserData: c.UserData, Policy: c.Policy, PolicyArgs: c.PolicyArgs, VMReadyTimeoutSec: c.VMReadyTimeoutSec,
		Resources: c.Resources, Image: c.Image, Ports: c.Ports,
	}
	for i := range d.Spec.Secrets {
		if d.Spec.Secrets[i].Contract == c.Name {
			spec.SecretsRef = &d.Spec.Secrets[i].SecretRef
		}
	}
	return spec.DeepCopy()
}

// fingerprint returns a hash of a spec, ignoring the power request.
func fingerprint(spec *v1alpha1.ComputeContractSpec) string {
	fixed := *spec
	fixed.SetPower(v1alpha1.AwardPower{})
	text, err := json.Marshal(&fixed)
	if err != nil {
		return "" // unreachable: every field can be encoded
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// current reports whether a ComputeContract matches the contract's current spec, ignoring fields that
// a contract cannot set. It checks the fingerprint first, because a webhook or a schema may have
// changed the applied object.
func current(d *Deployment, c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	now := contractSpec(d, c)
	if cc.Annotations[v1alpha1.AnnotationRequested] == fingerprint(now) ||
		cc.Status.AuthorityID != "" && cc.Annotations[v1alpha1.AnnotationRequested] == adoptedFingerprint(d, c) {
		return true
	}
	was := cc.Spec
	was.Release, was.TTLSecondsAfterFinished = false, nil
	was.SetPower(v1alpha1.AwardPower{})
	return equality.Semantic.DeepEqual(now, &was)
}
