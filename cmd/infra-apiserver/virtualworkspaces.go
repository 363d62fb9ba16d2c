package main

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/units"
)

// virtualWorkspaces is the name under which kcp's operator starts the program for a
// VirtualWorkspace. The operator passes flags but no subcommand. In the container image, this name
// is a symbolic link to infra-apiserver.
const virtualWorkspaces = "virtual-workspaces"

// newCommand returns the root command. Which command that is depends on the program name in
// programPath.
func newCommand(ctx context.Context, programPath string) *cobra.Command {
	if filepath.Base(programPath) != virtualWorkspaces {
		return newRoot(ctx)
	}
	cmd := newServe()
	cmd.Use = virtualWorkspaces
	cmd.Short += ", when started by the kcp operator"
	cmd.SilenceUsage = true
	cmd.SetContext(ctx)
	ignoreOperatorFlags(cmd)
	units.Lenient(cmd)
	return cmd
}

// ignoredOperatorFlags lists the flags that kcp's operator passes to every virtual workspace server, but that
// only kcp's own servers use.
var ignoredOperatorFlags = []string{"shard-external-url", "cache-kubeconfig"}

func ignoreOperatorFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	for _, name := range ignoredOperatorFlags {
		flags.String(name, "", "Ignored.")
		flags.Lookup(name).Hidden = true
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if given := slices.DeleteFunc(slices.Clone(ignoredOperatorFlags), func(name string) bool { return !flags.Changed(name) }); len(given) > 0 {
			klog.FromContext(cmd.Context()).Info("Ignored flags that apply only to kcp's own servers", "flags", given)
		}
		return run(cmd, args)
	}
}
