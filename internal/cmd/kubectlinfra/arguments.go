package kubectlinfra

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/client"
)

// target parses a NAME or TYPE/NAME argument. With --ephemeral, NAME is an EphemeralInfra.
func (f *factory) target(arg string, allowed ...*client.Kind) (client.Target, error) {
	if f.ephemeral {
		return client.ParseTarget(arg, client.EphemeralInfras, allowed...)
	}
	return client.ParseTarget(arg, client.Infras, allowed...)
}

// open returns a client, and the deployment that a NAME or TYPE/NAME argument refers to.
func (f *factory) open(arg string) (c *client.Client, t client.Target, err error) {
	if t, err = f.target(arg, client.Infras, client.EphemeralInfras); err == nil {
		c, err = f.client()
	}
	return c, t, err
}

// guest returns the client for ComputeContracts and the guest that the arguments identify. The
// arguments name either a ComputeContract, or a deployment and one of its contracts. The contract's
// name is optional if the deployment has only one contract.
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
