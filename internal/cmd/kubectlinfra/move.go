package kubectlinfra

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
)

// newMove returns `kubectl infra move`.
func newMove(f *factory, s Streams) *cobra.Command {
	m, to, abort := &dataCommand{Streams: s}, "", false
	cmd := &cobra.Command{
		Use:        "move (NAME | TYPE/NAME) [CONTRACT] (--to HOST | --stop-first | --abort)",
		SuggestFor: []string{"migrate"},
		Short:      "Move a guest and its data to another host",
		Long: "Replace a guest with a new guest at another host. The command makes that host the contract's only bidder, and requires " +
			"replace: OnChange. Only the directories in data.paths are moved. The user data runs again, and the addresses change.\n\n" +
			"Without --to, the flags --stop-first and --force apply to the move, restore or resize that is in progress.\n\n" +
			"--abort cancels a move, a restore or a resize that is not complete. The old guest continues, the contract's edit is reverted, " +
			"and everything that was written in the new guest is lost.",
		Example: "  kubectl infra move db --to bob.example.com\n  kubectl infra move db --abort",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			switch steers := m.stopFirst || m.force; {
			case abort && m.stopFirst:
				return usage(cmd, "--stop-first cannot be combined with --abort")
			case abort && to != "", !abort && to == "" && !steers:
				return usage(cmd, "specify either --to HOST or --abort; `kubectl infra offers` lists hosts")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "Account (handle or DID) of the new host.")
	cmd.Flags().BoolVar(&abort, "abort", false, "Cancel the move, and continue the old guest.")
	m.addMoveFlags(cmd)
	completeFlag(cmd, "to", f.completeHosts)
	return m.complete(cmd, f, func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error {
		if abort {
			result, err := guestdata.AbortMove(ctx, c, g, o)
			if err != nil {
				return err
			}
			return m.printResult(result, g.Contract, "move aborted", "abort requested")
		}
		if to == "" {
			result, err := guestdata.ContinueMove(ctx, c, g, o)
			if err != nil {
				return err
			}
			return m.printResult(result, g.Contract, "moved", "move requested")
		}
		dids, err := f.clusterIdentities().ResolveAccounts(ctx, []string{to})
		if err != nil {
			return fmt.Errorf("--to %w", err)
		}
		result, err := guestdata.Move(ctx, c, g, dids[0], o)
		if err != nil {
			return err
		}
		return m.printResult(result, g.Contract, "moved", "move requested")
	})
}

// completeHosts completes the DIDs of the hosts that the cluster's contracts name or have used.
func (f *factory) completeHosts(cmd *cobra.Command, _ []string, _ string) (dids []string, _ cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	if c, err := f.client(); err == nil {
		if contracts, err := f.contracts(c); err == nil {
			dids, _ = offerings.Bidders(ctx, c, contracts) // Completion cannot report errors.
		}
	}
	return dids, cobra.ShellCompDirectiveNoFileComp
}
