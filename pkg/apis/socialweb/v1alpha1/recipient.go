package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
)

// Recipient returns a fingerprint of the fields that determine who can access the contract's Secret:
// the allowed bidders, SSH keys, user data, policy and image.
func (c *Contract) Recipient() string {
	raw, err := json.Marshal([]any{
		list(c.BidderDIDs), list(c.DenyBidderDIDs), list(c.SSHAuthorizedKeys), c.UserData, c.Policy, list(c.PolicyArgs), c.Image,
	})
	if err != nil {
		return "" // unreachable: strings can be encoded
	}
	sum := sha256.Sum256(raw)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// Recipient returns the same fingerprint as Contract.Recipient does for the Contract from which the
// spec was created.
func (s *ComputeContractSpec) Recipient() string {
	return (&Contract{
		BidderDIDs: s.BidderDIDs, DenyBidderDIDs: s.DenyBidderDIDs, SSHAuthorizedKeys: s.SSHAuthorizedKeys,
		UserData: s.UserData, Policy: s.Policy, PolicyArgs: s.PolicyArgs, Image: s.Image,
	}).Recipient()
}

// list normalizes l so that empty and nil lists are equal.
func list(l []string) []string {
	if len(l) == 0 {
		return []string{}
	}
	return l
}
