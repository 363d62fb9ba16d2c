package kubectlinfra

import (
	"context"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/client"
)

// guest returns the guest that args refer to, and the client for ComputeContracts. args contains
// either a ComputeContract, or a deployment and a contract. The contract is optional if the
// deployment has only one.
func (f *factory) guest(ctx context.Context, args []string) (*client.Client, client.GuestRef, error) {
	t, err := f.target(args[0], client.Infras, client.EphemeralInfras, client.ComputeContracts)
	if err != nil {
		return nil, nil, err
	}
	c, err := f.client()
	if err != nil {
		return nil, nil, err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return nil, nil, err
	}
	g, err := c.Guest(ctx, contracts, t, args[1:]...)
	return contracts, g, err
}

// scpGuest converts the guest part of an scp argument to the arguments of `kubectl infra ssh`. The
// form cc/NAME usually means a ComputeContract. If a deployment named cc has a contract NAME, that
// contract takes precedence.
func (f *factory) scpGuest(ctx context.Context, guest string) ([]string, error) {
	at := strings.LastIndexByte(guest, '/')
	declared := []string{guest[:at], guest[at+1:]}
	if !client.ComputeContracts.Matches(declared[0]) {
		return declared, nil
	}
	c, t, err := f.open(declared[0])
	if err != nil {
		return nil, err
	}
	switch d, err := c.Deployment(ctx, t); {
	case err == nil && slices.Contains(d.ContractNames(), declared[1]):
		return declared, nil
	case err == nil, apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		return []string{guest}, nil
	default:
		return nil, err
	}
}
