package market

import (
	"context"
	"errors"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// maxRefused limits how many accounts at private addresses are remembered.
const maxRefused = 1024

// AddressRefused reports whether the account could not be read because its PDS or its DID
// document is at a private address.
func (n *Network) AddressRefused(did string) bool {
	_, refused := n.refused.Get(did)
	return refused
}

// noteRefusal records whether a call was refused because its target is a private address.
// AddressRefused later reports this result. The first refusal is also logged.
func (n *Network) noteRefusal(ctx context.Context, did string, err error) {
	if !errors.Is(err, pdsnet.ErrAddressRefused) {
		n.refused.Remove(did)
	} else if !n.AddressRefused(did) {
		n.refused.Add(did, nil)
		klog.FromContext(ctx).Error(err, "Cannot read an account at a private address; set --allow-private-pds (standalone: allowPrivateAddresses) to allow it", "did", did)
	}
}
