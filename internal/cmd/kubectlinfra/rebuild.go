package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
)

// rebuildOptions contains the flags of `kubectl infra rebuild`.
type rebuildOptions struct {
	hostadmin.LedgerRef
	offer      string
	reportLost bool
	timeout    time.Duration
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
			if o.reportLost && o.offer == "" {
				return usage(cmd, "--report-lost requires --offer")
			}
			if o.timeout <= 0 {
				return usage(cmd, "--timeout must be positive, got %s", o.timeout)
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			ctx, names := cmd.Context(), args
			if o.Tenant != "" {
				if o.Tenant, err = atproto.ResolveAccount(ctx, f.clusterIdentities(), o.Tenant); err != nil {
					return fmt.Errorf("--tenant %w", err)
				}
			}
			if o.offer == "" {
				if err := hostadmin.RequestRebuild(ctx, c, args[0], &o.LedgerRef); err != nil {
					return err
				}
			} else if names, err = hostadmin.RequestOfferRebuild(ctx, c, o.offer, o.reportLost); err == nil && len(names) == 0 {
				fmt.Fprintf(s.Out, "computeoffer/%s has no held guests to rebuild\n", o.offer)
			}
			deadline := time.Now().Add(o.timeout)
			for _, name := range names {
				err = errors.Join(err, reportRebuild(ctx, c, name, deadline, s.Out))
			}
			if len(names) > 0 {
				fmt.Fprintln(s.Err, "A rebuild does not restore labels, spec.eviction or spec.deleteProtection. If the store has lost them, set them again.")
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.offer, "offer", "", "Rebuild the missing ManagedDeployment of every held receipt in this ComputeOffer's account.")
	flags.BoolVar(&o.reportLost, "report-lost", false, "Tell the tenants that the guests without a ledger are lost. That also ends a guest whose disk returns.")
	flags.StringVar(&o.Provider, "provider", "", "The provider of a missing ManagedDeployment.")
	flags.StringVar(&o.Tenant, "tenant", "", "The tenant (handle or DID) of a missing ManagedDeployment.")
	flags.StringVar(&o.Identity, "identity", "", "The identity of a missing ManagedDeployment. Defaults to its name.")
	flags.StringVar(&o.Region, "region", "", "The region of a missing ManagedDeployment.")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "How long to wait for the hosting controller.")
	for _, name := range []string{"provider", "tenant", "identity", "region"} {
		cmd.MarkFlagsMutuallyExclusive("offer", name)
	}
	return cmd
}

// reportRebuild waits for the rebuild of one ManagedDeployment, and prints the result.
func reportRebuild(ctx context.Context, c *client.Client, name string, deadline time.Time, out io.Writer) error {
	deleted, err := hostadmin.AwaitRebuild(ctx, c, name, deadline)
	switch {
	case err != nil:
	case deleted:
		_, err = fmt.Fprintf(out, "manageddeployment/%s was deleted, because its guest was released or is lost\n", name)
	default:
		_, err = fmt.Fprintf(out, "manageddeployment/%s rebuilt\n", name)
	}
	return err
}
