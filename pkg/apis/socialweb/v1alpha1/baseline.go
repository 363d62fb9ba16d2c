package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// NeedsNewGuest reports whether the edit from old to c requires a different guest from the one that
// runs on host, which is a bidder's DID. With the replace policy OnChange, the guest is then
// replaced.
//
// Any change to a field that describes the guest requires a new guest. A change to bidderDids or
// denyBidderDids requires one only if it excludes host. Binding another Secret in the deployment's
// spec.secrets also requires a new guest, unless the guest was adopted, but a Contract does not
// contain that field.
func (c *Contract) NeedsNewGuest(old *Contract, host string) bool {
	return c.GuestSpec().NeedsNewGuest(old.GuestSpec().Baseline(), host)
}

// GuestSpec returns a spec with the contract's fields that Baseline reads.
func (c *Contract) GuestSpec() *ComputeContractSpec {
	return &ComputeContractSpec{
		VMName: c.VMName, BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs, SSHAuthorizedKeys: c.SSHAuthorizedKeys,
		UserData: c.UserData, Resources: c.Resources, Image: c.Image, Ports: c.Ports,
	}
}

// Baseline returns the value with which NeedsNewGuest compares a later spec. It consists of three
// hashes: of the fields that describe the guest, of bidderDids, and of denyBidderDids. It is stored in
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
	return shortHash(guest) + "." + shortHash(list(s.BidderDIDs)) + "." + shortHash(list(s.DenyBidderDIDs))
}

// NeedsNewGuest is like Contract.NeedsNewGuest, for a guest whose earlier spec had the given Baseline.
// If the baseline is malformed, or if host is empty and only the bidders differ, it returns false.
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
