package main

import "github.com/spf13/cobra"

// newKCP returns the commands for kcp administrators.
func newKCP() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kcp",
		Short: "Set up and manage the kcp workspaces that this server serves",
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(newKCPInit(), newKCPRelease(), newKCPWorkspaces())
	return cmd
}
