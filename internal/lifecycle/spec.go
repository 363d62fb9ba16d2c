package lifecycle

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// contractSpec returns the spec of the ComputeContract for a contract, without the power request.
func contractSpec(d *Deployment, c *v1alpha1.Contract) *v1alpha1.ComputeContractSpec {
	spec := &v1alpha1.ComputeContractSpec{
		VMName: c.VMName, BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs, SSHAuthorizedKeys: c.SSHAuthorizedKeys,
		UserData: c.UserData, Policy: c.Policy, PolicyArgs: c.PolicyArgs, VMReadyTimeoutSec: c.VMReadyTimeoutSec,
		Resources: c.Resources, Image: c.Image, Ports: c.Ports, Prepare: c.Data.Script(), Architecture: c.Architecture, Isolation: c.Isolation,
	}
	for i := range d.Spec.Secrets {
		if d.Spec.Secrets[i].Contract == c.Name {
			spec.SecretsRef = &d.Spec.Secrets[i].SecretRef
		}
	}
	return spec.DeepCopy()
}

// fingerprint returns the hash of a spec, which is stored in AnnotationRequested. The hash covers a
// fixed list of fields, because it must match the hashes that earlier versions computed.
func fingerprint(s *v1alpha1.ComputeContractSpec) string {
	text, err := json.Marshal(fingerprinted(s))
	if err != nil {
		return "" // unreachable: every field can be encoded
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// fingerprinted returns the fields of a spec that describe the guest or choose its host.
func fingerprinted(s *v1alpha1.ComputeContractSpec) *v1alpha1.ComputeContractSpec {
	return &v1alpha1.ComputeContractSpec{
		VMName: s.VMName, BidderDIDs: s.BidderDIDs, DenyBidderDIDs: s.DenyBidderDIDs, SSHAuthorizedKeys: s.SSHAuthorizedKeys,
		UserData: s.UserData, Policy: s.Policy, PolicyArgs: s.PolicyArgs, VMReadyTimeoutSec: s.VMReadyTimeoutSec,
		SecretsRef: s.SecretsRef, Resources: s.Resources, Image: s.Image, Ports: s.Ports, Prepare: s.Prepare,
		Architecture: s.Architecture, Isolation: s.Isolation,
	}
}

// comparedSpec returns the spec that a ComputeContract must have to match its contract.
func comparedSpec(d *Deployment, c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) *v1alpha1.ComputeContractSpec {
	if compute.Adopted(cc) {
		return adoptedSpec(d, c)
	}
	return contractSpec(d, c)
}

// upToDate reports whether a ComputeContract still satisfies its contract. If the ComputeContract
// has no guest yet, it becomes outdated after any edit to the guest's description or to the choice
// of host. The edited request may find a host even if the old request found none.
//
// The architecture and the isolation only choose a host, so the fingerprint includes them and the baseline omits them.
// An upgrade or a new requirement therefore replaces a guest only if the guest is known not to meet the requirement.
func upToDate(d *Deployment, c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	now := comparedSpec(d, c, cc)
	// Compare with the fingerprint of the spec that the controller originally applied. The stored
	// spec can differ from the applied spec, because a webhook or a schema may have changed it.
	if cc.Annotations[v1alpha1.AnnotationRequested] == fingerprint(now) || equality.Semantic.DeepEqual(fingerprinted(now), fingerprinted(&cc.Spec)) {
		return true
	}
	if !compute.Placed(cc) || Finished(cc) {
		return false
	}
	baseline := cmp.Or(cc.Annotations[v1alpha1.AnnotationBaseline], missingBaseline(now, cc), cc.Spec.Baseline())
	return !now.NeedsNewGuest(baseline, cc.Status.Winner) && !compute.WrongPlatform(now, cc)
}

// missingBaseline returns the value for AnnotationBaseline if a ComputeContract requires that
// annotation but lacks it. Otherwise it returns "". The annotation is required if the
// ComputeContract's spec differs from the contract's original declaration. The two differ if an
// earlier version of this software adopted the guest, or if a webhook changed the spec.
//
// In that case, the fingerprint is the only trace of the original declaration. missingBaseline
// compares the fingerprint with the contract's current spec. A user may have added the fields that
// choose a host later, so it tries the spec both with and without those fields.
func missingBaseline(now *v1alpha1.ComputeContractSpec, cc *v1alpha1.ComputeContract) string {
	requested := cc.Annotations[v1alpha1.AnnotationRequested]
	if requested == "" || cc.Annotations[v1alpha1.AnnotationBaseline] != "" || requested == fingerprint(&cc.Spec) {
		return ""
	}
	candidates := []v1alpha1.ComputeContractSpec{*now}
	for _, remove := range []func(*v1alpha1.ComputeContractSpec){
		func(s *v1alpha1.ComputeContractSpec) { s.BidderDIDs = nil },
		func(s *v1alpha1.ComputeContractSpec) { s.DenyBidderDIDs = nil },
		func(s *v1alpha1.ComputeContractSpec) { s.Policy, s.PolicyArgs = "", nil },
		func(s *v1alpha1.ComputeContractSpec) { s.VMReadyTimeoutSec = nil },
		func(s *v1alpha1.ComputeContractSpec) { s.Architecture, s.Isolation = "", "" },
	} {
		for i := range candidates {
			candidates = append(candidates, candidates[i])
			remove(&candidates[len(candidates)-1])
		}
	}
	for i := range candidates {
		if fingerprint(&candidates[i]) == requested {
			return candidates[i].Baseline()
		}
	}
	return ""
}

// storeBaselines adds a SetBaseline action for each ComputeContract that lacks a required baseline.
// The baseline must be stored now, because it can no longer be computed once a user edits the
// contract.
func (s step) storeBaselines(r *result) {
	if s.want != wantRequested {
		return
	}
	for _, cc := range []*v1alpha1.ComputeContract{r.current, r.replacement} {
		if !editable(cc) {
			continue
		}
		c := s.Deployment.contract(s.name)
		now := comparedSpec(s.Deployment, c, cc)
		baseline := missingBaseline(now, cc)
		if firstEdit(c, cc) {
			baseline = now.Baseline()
		}
		if baseline != "" {
			r.acts = append(r.acts, Action{Do: SetBaseline, Contract: s.name, Name: cc.Name, UID: cc.UID, Baseline: baseline})
		}
	}
}
