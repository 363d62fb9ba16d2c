package adoption

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// AdoptOptions selects the orphan to adopt.
type AdoptOptions struct {
	// Award is the orphan's award. If it is empty, the orphan that was requested for the contract is used.
	Award string
	// Force adopts the orphan even if it was requested for a different contract.
	Force bool
	// Timeout is how long to wait until the guest is deployed. Zero means not to wait.
	Timeout time.Duration
}

// Adopt binds an orphan to a contract, and sets the contract's state to Requested. The argument
// "contracts" is the client for the cluster that serves ComputeContracts.
func Adopt(ctx context.Context, c, contracts *client.Client, t client.Target, contract string, o AdoptOptions) error {
	d, err := c.Deployment(ctx, t)
	if err != nil {
		return err
	}
	i := slices.Index(d.ContractNames(), contract)
	if i < 0 {
		return client.NoSuchContract(d, strconv.Quote(contract))
	}
	guests, err := UnmanagedGuests(ctx, c, contracts)
	if err != nil {
		return err
	}
	award := o.Award
	if award == "" {
		if award, err = awardOf(d, contract, guests); err != nil {
			return err
		}
	}
	orphan, err := FindAward(guests, award)
	if err != nil {
		return err
	}
	if s := orphan.Subject; !o.Force && s != nil && s.Record != "" && (d.Status.Record == nil || !orphan.For(d.Status.Record.URI, contract)) {
		return fmt.Errorf("award %q was requested for contract %q of %s: adopt it there, or use --force", award, s.Contract, s.Record)
	}
	withdrawn, err := withdrawForOrphan(ctx, c, contracts, client.DeclaredGuest{Deployment: d, Contract: contract})
	if err != nil {
		return err
	}
	if err := c.Recovery().Adopt(ctx, orphan.Repo, recovery.AdoptRequest{Award: award, Kind: t.Kind.Name, Name: t.Name, Contract: contract}); err != nil {
		return err
	}
	if withdrawn || d.Spec.Contracts[i].State != v1alpha1.ContractRequested { // The contract is requested only after the adoption. An earlier request would rent a new guest.
		patch := fmt.Appendf(nil, `{"spec":{"contracts":[{"name":%q,"state":"Requested"}]}}`, contract)
		if _, err := c.Patch(ctx, t, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"}); err != nil {
			return fmt.Errorf("the guest was adopted, but you must still run `kubectl infra request`: %w", err)
		}
	}
	if o.Timeout == 0 {
		return nil
	}
	return awaitAdopted(ctx, c, t, contract, award, o.Timeout)
}

// withdrawForOrphan stages a contract whose request only waits because its backups name an orphan.
func withdrawForOrphan(ctx context.Context, c, contracts *client.Client, g client.DeclaredGuest) (bool, error) {
	p, err := contracts.Pair(ctx, g)
	if err != nil || p.Current == nil {
		return false, err
	}
	if p.Current.Status.Attempt != nil || compute.Reason(p.Current, v1alpha1.ConditionRestored) != v1alpha1.ReasonUnknownGuest {
		return false, nil
	}
	staged := p.Spec.DeepCopy()
	staged.State = v1alpha1.ContractStaged
	if _, err := c.EditContract(ctx, g, staged, &client.DataOptions{}); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = client.Poll(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		d, err := c.Deployment(ctx, g.Deployment.Target)
		return err == nil && !slices.ContainsFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == g.Contract }), err
	})
	if err != nil {
		return false, fmt.Errorf("%s was staged, but its request has not ended; check that the controller runs, and run the command again: %w", g, err)
	}
	return true, nil
}

// awardOf returns the award of the orphan that was requested for a contract. It fails unless
// exactly one orphan matches.
func awardOf(d *client.Deployment, contract string, guests []UnmanagedGuest) (string, error) {
	var matches []string
	for _, g := range guests {
		if requestedFor(d, contract, g) {
			matches = append(matches, g.Key)
		}
	}
	if len(matches) != 1 {
		return "", fmt.Errorf("%d orphans match contract %s of %s: run `kubectl infra orphans` and choose one with --award", len(matches), contract, d.Describe())
	}
	return matches[0], nil
}

// requestedFor reports whether a guest was requested for a contract. Awards from older versions of
// this project do not name their contract. For such an award, the guest matches if the contract's
// status refers to the guest's receipt.
func requestedFor(d *client.Deployment, contract string, g UnmanagedGuest) bool {
	if client.RequestedPrivately(d, g.Award, contract) {
		return true
	}
	record := d.Status.Record
	if record == nil {
		return false
	}
	did, _ := market.SplitURI(record.URI)
	receipt := "/" + market.BidKey(market.URI(did, atproto.Key{Collection: lexicons.MarketRFP, RKey: g.Key}))
	return g.For(record.URI, contract) || slices.ContainsFunc(d.Status.Contracts, func(c v1alpha1.ContractStatus) bool {
		return c.Name == contract && strings.HasSuffix(c.Receipt, receipt)
	})
}

// awaitAdopted waits until the deployment shows the adopted guest as deployed.
func awaitAdopted(ctx context.Context, c *client.Client, t client.Target, contract, award string, timeout time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := client.Poll(waiting, 250*time.Millisecond, func(ctx context.Context) (bool, error) {
		d, err := c.Deployment(ctx, t)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract })
		if i < 0 {
			return false, nil
		}
		cc, err := c.ComputeContract(ctx, d.Status.Requests[i].ComputeContract)
		switch {
		case apierrors.IsNotFound(err):
			return false, nil
		case err != nil || !compute.Adopted(cc) || recovery.KeyOf(cc.Status.Attempt) != award:
			return false, err
		case cc.Status.Phase.Finished():
			return false, errors.New(cc.Status.Message)
		}
		return d.PhaseOf(contract) == v1alpha1.ContractPhaseDeployed, nil
	})
	if err != nil {
		return fmt.Errorf("the guest was adopted but is not ready (see `kubectl infra tree`, and check that a requester is running): %w", err)
	}
	return nil
}
