package kubectlinfra

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
)

// slowNoticeDelay is how long a command waits for the server before it says so.
const slowNoticeDelay = 5 * time.Second

// reference parses a [TYPE/]NAME[/CONTRACT] argument. With --ephemeral, NAME is an EphemeralInfra.
func (f *factory) reference(arg string, allowed ...*client.Kind) (client.Reference, error) {
	if f.ephemeral {
		return client.ParseReference(arg, client.EphemeralInfras, allowed...)
	}
	return client.ParseReference(arg, client.Infras, allowed...)
}

// references parses arguments that each name a deployment or one of its guests.
func (f *factory) references(args []string) ([]client.Reference, error) {
	refs := make([]client.Reference, len(args))
	for i, arg := range args {
		var err error
		if refs[i], err = f.reference(arg, client.Infras, client.EphemeralInfras); err != nil {
			return nil, err
		}
	}
	return refs, nil
}

// open returns a client, and the parsed form of an argument that names a deployment or one of its guests.
func (f *factory) open(arg string) (c *client.Client, r client.Reference, err error) {
	if r, err = f.reference(arg, client.Infras, client.EphemeralInfras); err == nil {
		c, err = f.client()
	}
	return c, r, err
}

// deployment returns a client, and the deployment that an argument refers to.
func (f *factory) deployment(ctx context.Context, arg string) (*client.Client, *client.Deployment, error) {
	c, r, err := f.open(arg)
	if err != nil {
		return nil, nil, err
	}
	defer f.reportSlowServer()()
	d, err := c.FindDeclared(ctx, r)
	return c, d, err
}

// contract returns a client, and the contract that the arguments name. The contract's name is
// optional if the deployment has only one contract.
func (f *factory) contract(ctx context.Context, args []string) (*client.Client, client.DeclaredGuest, error) {
	c, r, err := f.open(args[0])
	if err != nil {
		return nil, client.DeclaredGuest{}, err
	}
	defer f.reportSlowServer()()
	g, err := c.Guest(ctx, nil, r, args[1:]...)
	declared, _ := g.(client.DeclaredGuest) // The reference cannot be a ComputeContract.
	return c, declared, err
}

// guest returns the client for ComputeContracts and the guest that the arguments identify. The
// arguments name either a ComputeContract, or a deployment and one of its contracts. The contract's
// name is optional if the deployment has only one contract.
func (f *factory) guest(ctx context.Context, args []string) (*client.Client, client.GuestRef, error) {
	r, err := f.reference(args[0], client.Infras, client.EphemeralInfras, client.ComputeContracts)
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
	defer f.reportSlowServer()()
	var g client.GuestRef
	err = c.ReadOrUseCache(f.warnings, func(c *client.Client) (err error) {
		g, err = c.Guest(ctx, contracts, r, args[1:]...)
		return err
	})
	return contracts, g, err
}

// addressed chooses between the two guests of a move, and says which one it has chosen.
func (f *factory) addressed(ctx context.Context, contracts *client.Client, g client.GuestRef, forLog bool) client.GuestRef {
	g, choice := contracts.Addressed(ctx, g, forLog)
	if choice != "" {
		fmt.Fprintln(f.warnings, choice)
	}
	return g
}

// reportSlowServer prints a warning unless the caller calls the returned function in time.
func (f *factory) reportSlowServer() (stop func()) {
	return f.reportIfSlow("Warning: still waiting for the API server, which may be waiting for its store or for a PDS; to find out, run: kubectl get atprotorepos")
}

// reportIfSlow prints a message unless the caller calls the returned function in time.
func (f *factory) reportIfSlow(message string) (stop func()) {
	printed := make(chan struct{})
	timer := time.AfterFunc(slowNoticeDelay, func() {
		defer close(printed)
		fmt.Fprintln(f.warnings, message)
	})
	return func() {
		if !timer.Stop() {
			<-printed
		}
	}
}
