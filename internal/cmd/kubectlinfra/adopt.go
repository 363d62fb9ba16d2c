package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8swait "k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	restored "socialweb.computer/infra-apiserver/internal/util/origin"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// adoptOptions selects the orphan to adopt.
type adoptOptions struct {
	// award is the orphan's award. If it is empty, the orphan that was requested for the contract is used.
	award string
	// force allows an orphan that was requested for a different contract.
	force bool
	// timeout is how long to wait until the guest is deployed. Zero means not to wait.
	timeout time.Duration
}

// newAdopt returns `kubectl infra adopt`.
func newAdopt(f *factory, s Streams) *cobra.Command {
	var o adoptOptions
	cmd := &cobra.Command{
		Use:   "adopt (NAME | TYPE/NAME) CONTRACT",
		Short: "Bind an orphaned guest to a contract",
		Long: "Bind an orphaned guest to a contract, with its disk and login, and set the contract's state to Requested.\n\n" +
			"The guest receives no user data and no Secrets, and it counts as current even if the contract has changed.",
		Example: "  kubectl infra adopt web front\n  kubectl infra adopt web front --award AWARD",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, t, err := f.open(args[0])
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			if err := c.adopt(cmd.Context(), contracts, t, args[1], o); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "%s contract/%s adopted and requested\n", t, args[1])
			return err
		},
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras),
	}
	cmd.Flags().StringVar(&o.award, "award", "", "The orphan's award, as 'kubectl infra orphans' lists it. Defaults to the orphan that was requested for this contract.")
	cmd.Flags().BoolVar(&o.force, "force", false, "Adopt an orphan that was requested for a different contract. This cannot be undone.")
	cmd.Flags().DurationVar(&o.timeout, "timeout", time.Minute, "How long to wait until you can log in to the guest. Zero means not to wait.")
	return cmd
}

// adopt binds an orphan to a contract, and requests the contract. contracts is the client for
// ComputeContracts.
func (c *client) adopt(ctx context.Context, contracts *client, t target, contract string, o adoptOptions) error {
	d, err := c.deployment(ctx, t)
	if err != nil {
		return err
	}
	i := slices.Index(d.declared(), contract)
	if i < 0 {
		return noSuchContract(d, strconv.Quote(contract))
	}
	guests, err := c.unmanagedGuests(ctx, contracts)
	if err != nil {
		return err
	}
	award := o.award
	if award == "" {
		if award, err = awardOf(d, contract, guests); err != nil {
			return err
		}
	}
	orphan, err := findAward(guests, award)
	if err != nil {
		return err
	}
	if s := orphan.Subject; !o.force && s != nil && s.Record != "" && (d.status.Record == nil || !orphan.For(d.status.Record.URI, contract)) {
		return fmt.Errorf("award %q was requested for contract %q of %s: adopt it there, or use --force", award, s.Contract, s.Record)
	}
	if err := c.recovery().Adopt(ctx, orphan.repo, recovery.AdoptRequest{Award: award, Kind: t.kind.name, Name: t.name, Contract: contract}); err != nil {
		return err
	}
	if d.spec.Contracts[i].State != v1alpha1.ContractRequested { // The contract is requested only after the adoption. An earlier request would rent a new guest.
		patch := fmt.Appendf(nil, `{"spec":{"contracts":[{"name":%q,"state":"Requested"}]}}`, contract)
		if _, err := c.patch(ctx, t, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"}); err != nil {
			return fmt.Errorf("the guest was adopted, but you must still run `kubectl infra request`: %w", err)
		}
	}
	if o.timeout == 0 {
		return nil
	}
	return awaitAdopted(ctx, c, t, contract, award, o.timeout)
}

// awardOf returns the award of the orphan that was requested for a contract. It fails unless
// exactly one orphan matches.
func awardOf(d *deployment, contract string, guests []unmanaged) (string, error) {
	var matches []string
	for _, g := range guests {
		if requestedFor(d, contract, g) {
			matches = append(matches, g.Key)
		}
	}
	if len(matches) != 1 {
		return "", fmt.Errorf("%d orphans match contract %s of %s: run `kubectl infra orphans` and choose one with --award", len(matches), contract, d.plain())
	}
	return matches[0], nil
}

// requestedFor reports whether a guest was requested for a contract. Awards from older releases do
// not name their contract, so such a guest is matched by the receipt in the deployment's status.
func requestedFor(d *deployment, contract string, g unmanaged) bool {
	if d.requestedPrivately(g.Award, contract) {
		return true
	}
	record := d.status.Record
	if record == nil {
		return false
	}
	did, _ := market.SplitURI(record.URI)
	receipt := "/" + market.BidKey(market.URI(did, atproto.Key{Collection: lexicons.MarketRFP, RKey: g.Key}))
	return g.For(record.URI, contract) || slices.ContainsFunc(d.status.Contracts, func(c v1alpha1.ContractStatus) bool {
		return c.Name == contract && strings.HasSuffix(c.Receipt, receipt)
	})
}

// awaitAdopted waits until the deployment shows the adopted guest as deployed.
func awaitAdopted(ctx context.Context, c *client, t target, contract, award string, timeout time.Duration) error {
	err := k8swait.PollUntilContextTimeout(ctx, 250*time.Millisecond, timeout, true, func(ctx context.Context) (bool, error) {
		d, err := c.deployment(ctx, t)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(d.status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract })
		if i < 0 {
			return false, nil
		}
		cc, err := c.contract(ctx, d.status.Requests[i].ComputeContract)
		switch {
		case apierrors.IsNotFound(err):
			return false, nil
		case err != nil || cc.Status.AuthorityID == "" || recovery.KeyOf(cc.Status.Attempt) != award:
			return false, err
		case cc.Status.Phase.Finished():
			return false, errors.New(cc.Status.Message)
		}
		return d.phaseOf(contract) == v1alpha1.ContractPhaseDeployed, nil
	})
	if err != nil {
		return fmt.Errorf("the guest was adopted but is not ready (see `kubectl infra tree`, and check that a requester is running): %w", err)
	}
	return nil
}

// requestedPrivately reports whether an award was requested for a contract of this deployment while
// the deployment was private. If the deployment was restored from a backup, its earlier UID also
// matches.
func (d *deployment) requestedPrivately(award recovery.Award, contract string) bool {
	return award.For("", recovery.PrivateContract(d.meta.UID, contract)) ||
		award.For("", recovery.PrivateContract(restored.In(d.meta.Annotations, d.meta.Name), contract))
}
