package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
)

// Recipient returns a fingerprint of the fields that determine who can access the contract's Secret:
// the allowed bidders, SSH keys, user data, policy, image and data.prepare.
func (c *Contract) Recipient() string {
	values := []any{list(c.BidderDIDs), list(c.DenyBidderDIDs), list(c.SSHAuthorizedKeys), c.UserData, c.Policy, list(c.PolicyArgs), c.Image}
	if script := c.Data.Script(); script != "" { // Stored fingerprints must stay valid.
		values = append(values, script)
	}
	return fingerprint(values...)
}

// BackupRecipient returns a fingerprint of the fields that determine who can read or delete the
// contract's backups: the fields of Recipient, and data. An omitted field of data has the same
// fingerprint as its default.
func (c *Contract) BackupRecipient() string {
	d := c.Data
	if d == nil {
		return fingerprint(c.Recipient())
	}
	values := []any{c.Recipient(), list(d.Paths), d.Every(), d.Days(), d.MaxPause(), d.SizeLimit(), d.From}
	if len(d.Exclude) > 0 || d.RestoreToken != "" {
		values = append(values, list(d.Exclude), d.RestoreToken)
	}
	return fingerprint(values...)
}

func fingerprint(values ...any) string {
	raw, err := json.Marshal(values)
	if err != nil {
		return "" // unreachable: strings and numbers can be encoded
	}
	sum := sha256.Sum256(raw)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// Recipient returns the same fingerprint as Contract.Recipient does for the Contract from which the
// spec was created.
func (s *ComputeContractSpec) Recipient() string {
	return (&Contract{
		BidderDIDs: s.BidderDIDs, DenyBidderDIDs: s.DenyBidderDIDs, SSHAuthorizedKeys: s.SSHAuthorizedKeys,
		UserData: s.UserData, Policy: s.Policy, PolicyArgs: s.PolicyArgs, Image: s.Image, Data: &ContractData{Prepare: s.Prepare},
	}).Recipient()
}

// list normalizes l so that empty and nil lists are equal.
func list(l []string) []string {
	if len(l) == 0 {
		return []string{}
	}
	return l
}
