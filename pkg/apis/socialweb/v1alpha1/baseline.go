package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// NeedsNewGuest reports whether a different guest is required when a contract changes from old to
// c. The host argument is the DID of the bidder that runs the current guest. If the result is true
// and the replace policy is OnChange, the guest is replaced.
//
// Any change to a field that describes the guest requires a new guest. A change to bidderDids or
// denyBidderDids requires one only if it excludes the current host.
//
// A new guest is also required if the deployment's spec.secrets binds a different Secret, unless
// the guest was adopted. This method cannot detect that change, because a Contract does not contain
// spec.secrets.
func (c *Contract) NeedsNewGuest(old *Contract, host string) bool {
	return c.GuestSpec().NeedsNewGuest(old.GuestSpec().Baseline(), host)
}

// GuestSpec returns a ComputeContractSpec that contains the fields of the contract that are needed
// to compute a Baseline, and those that choose a platform.
func (c *Contract) GuestSpec() *ComputeContractSpec {
	return &ComputeContractSpec{
		VMName: c.VMName, BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs, SSHAuthorizedKeys: c.SSHAuthorizedKeys,
		UserData: c.UserData, Resources: c.Resources, Image: c.Image, Ports: c.Ports, Prepare: c.Data.Script(),
		Architecture: c.Architecture, Isolation: c.Isolation,
	}
}

// Baseline returns a fingerprint of the spec, which NeedsNewGuest compares with a later spec. The
// fingerprint consists of three hashes. The first covers the fields that describe the guest, the
// second covers bidderDids, and the third covers denyBidderDids. The fingerprint is stored in
// AnnotationBaseline, so the result for an existing spec must never change.
func (s *ComputeContractSpec) Baseline() string {
	var cpu, memory, storage int64
	if r := s.Resources; r != nil {
		if r.CPU != nil {
			cpu = r.CPU.MilliValue()
		}
		if r.Memory != nil {
			memory = r.Memory.Value()
		}
		if r.Storage != nil {
			storage = r.Storage.Value()
		}
	}
	guest := []any{s.VMName, list(s.SSHAuthorizedKeys), s.UserData, s.Image, cpu, memory, storage, s.SecretsRef}
	for _, p := range s.Ports {
		guest = append(guest, p.Name, p.Port)
	}
	if s.Prepare != "" {
		guest = append(guest, s.Prepare)
	}
	return shortHash(guest) + "." + shortHash(list(s.BidderDIDs)) + "." + shortHash(list(s.DenyBidderDIDs))
}

// NeedsNewGuest is like Contract.NeedsNewGuest, but takes the Baseline of the guest's earlier spec.
// It returns false if the baseline is malformed. It also returns false if host is empty and only
// the lists of bidders differ.
func (s *ComputeContractSpec) NeedsNewGuest(baseline, host string) bool {
	was, is := strings.Split(baseline, "."), strings.Split(s.Baseline(), ".")
	if len(was) != len(is) {
		return false
	}
	unlisted := was[1] != is[1] && len(s.BidderDIDs) > 0 && !slices.Contains(s.BidderDIDs, host)
	denied := was[2] != is[2] && slices.Contains(s.DenyBidderDIDs, host)
	return was[0] != is[0] || host != "" && (unlisted || denied)
}

func shortHash(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return "" // unreachable: strings and numbers can be encoded
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}
