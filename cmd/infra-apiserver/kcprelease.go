package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/kcp/release"
)

// newKCPRelease returns `kcp release`, which releases the guests of a deleted or unbound workspace.
func newKCPRelease() *cobra.Command {
	var o release.Options
	var kubeconfig, context string
	cmd := &cobra.Command{
		Use:   "release WORKSPACE",
		Short: "Release the contracts of an unbound or deleted workspace and delete its objects",
		Long: "Releases the contracts of a workspace that no longer binds the APIExport, and deletes its objects. Records " +
			"remain in their accounts and are detached: if the workspace returns, they do not appear or run until you bind " +
			"them again. The workspace's objects must have the condition WorkspaceBound=False. If the command is " +
			"interrupted, run it again to continue.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, err := workspaceConfig(kubeconfig, context)
			if err != nil {
				return err
			}
			if o.Server, err = release.NewServer(config); err != nil {
				return err
			}
			o.Workspace, o.Out = args[0], cmd.OutOrStdout()
			return release.Run(cmd.Context(), o)
		},
	}
	fs := cmd.Flags()
	serverFlags(fs, &kubeconfig, &context, "/clusters/WORKSPACE")
	fs.BoolVar(&o.Force, "force", false, "Release the workspace even if it is not marked as gone.")
	fs.StringVar((*string)(&o.Orphans), "orphans", string(release.OrphansWait), "What to do with the account's guests that have no "+
		"ComputeContract: wait (list them and stop), release (end them) or leave (leave them rented). After a takeover, another "+
		"installation may still use them.")
	fs.BoolVar(&o.SkipPublish, "skip-publish", false, "Delete deployments even if their records cannot be updated to report the "+
		"release. Use this flag if the PDS or the credentials are gone for good.")
	fs.BoolVar(&o.AbandonGuests, "abandon-guests", false, "Delete the objects of an account that cannot be written, without releasing "+
		"its guests. They keep running until their hosts miss the account's heartbeats. Use this flag if the PDS or the credentials are gone for good.")
	fs.BoolVar(&o.DryRun, "dry-run", false, "Print the changes without making them.")
	fs.DurationVar(&o.Timeout, "timeout", release.DefaultTimeout, fmt.Sprintf("How long to wait for contracts to be "+
		"released. After that, the remaining contracts are listed and their release continues; run the command again to "+
		"finish. 0 means %s.", release.DefaultTimeout))
	return cmd
}
