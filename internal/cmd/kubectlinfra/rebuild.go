package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const rebuildPollInterval = 200 * time.Millisecond

// ledgerRef identifies the provider's ledger from which a missing ManagedDeployment is rebuilt.
type ledgerRef struct {
	provider, tenant, identity, region string
}

// rebuildOptions contains the flags of `kubectl infra rebuild`.
type rebuildOptions struct {
	ledgerRef
	offer   string
	timeout time.Duration
}

// newRebuild returns `kubectl infra rebuild`.
func newRebuild(f *factory, s Streams) *cobra.Command {
	var o rebuildOptions
	cmd := &cobra.Command{
		Use:   "rebuild (NAME | --offer NAME)",
		Short: "Rebuild ManagedDeployments from the provider's ledger after a restore",
		Long: "Rebuild ManagedDeployments from the provider's ledger after the host's store was restored or lost. " +
			"The hosting controller copies the workloads and SSH keys from the ledger. No guest is created or deleted.",
		Example: "  # A ManagedDeployment that reports LedgerAhead\n  kubectl infra rebuild web\n\n" +
			"  # A missing ManagedDeployment; the hosting controller logs this command\n  kubectl infra rebuild web --provider qemu --tenant did:plc:ewvi7nxzyoun6zhxrhs64oiz\n\n" +
			"  # All guests of a recreated ComputeOffer\n  kubectl infra rebuild --offer local",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (o.offer == "") {
				return usage(cmd, "specify either the name of a ManagedDeployment or --offer")
			}
			if o.timeout <= 0 {
				return usage(cmd, "--timeout must be positive, got %s", o.timeout)
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			ctx, names := cmd.Context(), args
			if o.tenant != "" {
				if o.tenant, err = atproto.ResolveAccount(ctx, f.clusterIdentities(), o.tenant); err != nil {
					return fmt.Errorf("--tenant %w", err)
				}
			}
			if o.offer == "" {
				if err := c.requestRebuild(ctx, args[0], &o.ledgerRef); err != nil {
					return err
				}
			} else if names, err = c.requestOfferRebuild(ctx, o.offer); err == nil && len(names) == 0 {
				fmt.Fprintf(s.Out, "computeoffer/%s has no held guests to rebuild\n", o.offer)
			}
			deadline := time.Now().Add(o.timeout)
			for _, name := range names {
				err = errors.Join(err, reportRebuild(ctx, c, name, deadline, s.Out))
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.offer, "offer", "", "Rebuild the missing ManagedDeployment of every held receipt in this ComputeOffer's account.")
	flags.StringVar(&o.provider, "provider", "", "The provider of a missing ManagedDeployment.")
	flags.StringVar(&o.tenant, "tenant", "", "The tenant (handle or DID) of a missing ManagedDeployment.")
	flags.StringVar(&o.identity, "identity", "", "The identity of a missing ManagedDeployment. Defaults to its name.")
	flags.StringVar(&o.region, "region", "", "The region of a missing ManagedDeployment.")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "How long to wait for the hosting controller.")
	for _, name := range []string{"provider", "tenant", "identity", "region"} {
		cmd.MarkFlagsMutuallyExclusive("offer", name)
	}
	return cmd
}

// requestRebuild annotates a ManagedDeployment, or creates a placeholder for a missing one.
func (c *client) requestRebuild(ctx context.Context, name string, o *ledgerRef) error {
	api := c.hosting.ManagedDeployments()
	d, err := api.Get(ctx, name, metav1.GetOptions{})
	differs := func(flag, value string) bool { return flag != "" && flag != value }
	switch {
	case apierrors.IsNotFound(err) && (o.provider == "" || o.tenant == ""):
		return fmt.Errorf("manageddeployment/%s does not exist: to recreate it, pass --provider and --tenant from the line \"Found orphaned guests\" in the hosting controller's log", name)
	case apierrors.IsNotFound(err):
		_, err = api.Create(ctx, market.Placeholder(name, cmp.Or(o.identity, name), o.tenant, o.provider, o.region), metav1.CreateOptions{FieldManager: "kubectl-infra"})
		return err
	case err != nil:
		return err
	case differs(o.provider, d.Spec.Provider), differs(o.tenant, d.Spec.Tenant), differs(o.identity, d.Spec.Identity), differs(o.region, d.Spec.Region):
		return fmt.Errorf("manageddeployment/%s exists with provider %q, tenant %q, identity %q and region %q: omit the flags to rebuild that object",
			name, d.Spec.Provider, d.Spec.Tenant, d.Spec.Identity, d.Spec.Region)
	case d.DeletionTimestamp != nil:
		return fmt.Errorf("manageddeployment/%s is being deleted", name)
	case d.Annotations[v1alpha1.AnnotationRebuild] != "":
		return nil
	case len(d.Status.Guests) == 0:
		return fmt.Errorf("manageddeployment/%s has no guests to rebuild from: %s", name, rebuildObstacle(d))
	}
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:"true"}}}`, d.UID, v1alpha1.AnnotationRebuild)
	_, err = api.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	return err
}

// requestOfferRebuild creates a placeholder for each held receipt without a ManagedDeployment. It
// continues after a refusal, and returns the names to wait for together with any errors.
func (c *client) requestOfferRebuild(ctx context.Context, name string) (names []string, refused error) {
	offer, err := c.hosting.ComputeOffers().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	repo, err := c.repo(ctx, offer.Spec.RepoRef.Name)
	if err != nil {
		return nil, err
	}
	if repo.Status.DID == "" || repo.Status.PDS == "" {
		return nil, fmt.Errorf("atprotorepo/%s is not connected yet: check its conditions", repo.Name)
	}
	pds, err := account(ctx, repo.Status.DID, repo.Status.PDS, nil)
	if err != nil {
		return nil, err
	}
	for cursor := ""; ; {
		page, next, err := pds.ListRecords(ctx, lexicons.MarketReceipt, cursor, 100)
		if err != nil {
			return names, errors.Join(refused, &pdsError{err})
		}
		for _, r := range page {
			receipt, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, &atproto.Record{CID: r.CID, Value: r.Value})
			if err != nil || receipt.State != "held" {
				continue
			}
			d := market.PlaceholderFor(offer, receipt)
			if _, err := c.hosting.ManagedDeployments().Create(ctx, d, metav1.CreateOptions{FieldManager: "kubectl-infra"}); err != nil && !apierrors.IsAlreadyExists(err) {
				refused = errors.Join(refused, err)
				continue
			}
			names = append(names, d.Name)
		}
		if cursor = next; cursor == "" || len(page) == 0 {
			return names, refused
		}
	}
}

// reportRebuild waits for the rebuild of one ManagedDeployment, and prints the result.
func reportRebuild(ctx context.Context, c *client, name string, deadline time.Time, out io.Writer) error {
	deleted, err := c.awaitRebuild(ctx, name, deadline)
	switch {
	case err != nil:
	case deleted:
		_, err = fmt.Fprintf(out, "manageddeployment/%s was deleted in the meantime\n", name)
	default:
		_, err = fmt.Fprintf(out, "manageddeployment/%s rebuilt\n", name)
	}
	return err
}

// awaitRebuild waits until the hosting controller has removed the rebuild annotation, or the object
// has been deleted. It never deletes a placeholder itself: if the ledger appeared at that moment,
// the deletion would destroy the guests.
func (c *client) awaitRebuild(ctx context.Context, name string, deadline time.Time) (deleted bool, err error) {
	err = wait.PollUntilContextCancel(ctx, rebuildPollInterval, true, func(ctx context.Context) (bool, error) {
		d, err := c.hosting.ManagedDeployments().Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err): // The bidder deleted it because the tenant has released the guest.
			deleted = true
			return true, nil
		case err != nil:
			return false, err
		case d.Annotations[v1alpha1.AnnotationRebuild] == "":
			return true, nil
		case d.Status.Phase == v1alpha1.DeploymentFailed || time.Now().After(deadline):
			return false, fmt.Errorf("manageddeployment/%s was not rebuilt: %s", name, rebuildObstacle(d))
		}
		return false, nil
	})
	return deleted, err
}

func rebuildObstacle(d *v1alpha1.ManagedDeployment) string {
	ready := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady)
	switch {
	case ready == nil || ready.Message == "" || ready.Reason == "LedgerAhead":
		return "check that the hosting controller is running, and that the tenant's TenantQuota allows all guests in the ledger"
	case ready.Reason == "LedgerMissing" && len(d.Status.Guests) == 0:
		return "the provider has no ledger with this name, tenant, identity and region: check these values, and that the guests' volume is mounted"
	}
	return printable.Quote(ready.Message)
}
