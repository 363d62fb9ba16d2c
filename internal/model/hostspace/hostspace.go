// Package hostspace says how much a guest can write before its host's disk is full. A guest cannot see that, because its
// disk is sparse, and a requester knows it only for its own offers.
package hostspace

import (
	"slices"

	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Precision is the number of bytes to which an offer rounds its free space up.
const Precision = 1 << 30

// Free returns the bytes that a contract's host has free at least, given the offers of the contract's workspace. The host
// can have up to Precision more. Of an account's several hosts, the fullest one counts.
func Free(c *v1alpha1.ComputeContract, offers []hostingv1.ComputeOffer) (bytes int64, known bool) {
	var disks []int64
	for i := range offers {
		status := &offers[i].Status
		if status.DID == "" || status.DID != c.Status.Winner {
			continue
		}
		for _, free := range status.FreeStorage {
			disks = append(disks, free.Value())
		}
	}
	if len(disks) == 0 {
		return 0, false
	}
	return max(slices.Min(disks)-Precision, 0), true
}
