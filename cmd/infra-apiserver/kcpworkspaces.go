package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"socialweb.computer/infra-apiserver/internal/kcp/bindings"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/kcp/release"
)

// newKCPWorkspaces returns `kcp workspaces`, which lists the workspaces that contain objects.
func newKCPWorkspaces() *cobra.Command {
	var kubeconfig, context, kcp, name string
	cmd := &cobra.Command{
		Use:   "workspaces",
		Short: "List the workspaces that contain objects, and show which are gone",
		Long: "Lists the workspaces that contain objects. GONE shows how many objects report that their workspace is gone, " +
			"out of those that report its state. Infras and EphemeralInfras always report it; other kinds do so once the " +
			"workspace is gone. With --kcp-kubeconfig, the command also checks which workspaces currently bind the APIExport.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := workspaceConfig(kubeconfig, context)
			if err != nil {
				return err
			}
			server, err := release.NewServer(config)
			if err != nil {
				return err
			}
			all, err := server.Workspaces(cmd.Context())
			if err != nil {
				return err
			}
			var bound map[string]bool
			var listErr error
			if kcp != "" {
				e, err := export.Load(kcp, name)
				if err != nil {
					return fmt.Errorf("--kcp-kubeconfig: %w", err)
				}
				defer e.CloseIdle()
				bound, listErr = bindings.ListBound(cmd.Context(), e)
			}
			if err := printWorkspaces(cmd.OutOrStdout(), all, kcp != "", bound, listErr); err != nil {
				return err
			}
			if listErr != nil {
				return fmt.Errorf("failed to list all workspaces that bind the APIExport: %w", listErr)
			}
			return nil
		},
	}
	fs := cmd.Flags()
	serverFlags(fs, &kubeconfig, &context, "/clusters/*")
	fs.StringVar(&kcp, "kcp-kubeconfig", "", "Path to a kubeconfig file for the kcp workspace that contains the APIExport. "+
		"If empty, kcp is not queried.")
	fs.StringVar(&name, "kcp-export", export.DefaultExport, "Name of the APIExport, and of its APIExportEndpointSlice.")
	return cmd
}

// serverFlags adds the flags for a direct connection to the API server. The argument path is a
// non-resource URL. The user must have access to that URL.
func serverFlags(fs *pflag.FlagSet, kubeconfig, context *string, path string) {
	fs.StringVar(kubeconfig, "kubeconfig", "", "Path to a kubeconfig file that connects directly to infra-apiserver, which "+
		"must run with --workspaces. The user needs the verb access on "+path+". If empty, kubectl's default is used.")
	fs.StringVar(context, "context", "", "The kubeconfig context to use. If empty, the current context is used.")
}

// printWorkspaces prints a table of workspaces. If showBindings is true, it adds the column BINDS.
func printWorkspaces(out io.Writer, all []release.Workspace, showBindings bool, bound map[string]bool, listErr error) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	columns := []string{"WORKSPACE"}
	if showBindings {
		columns = append(columns, "BINDS")
	}
	columns = append(columns, "GONE")
	for _, r := range release.Resources {
		columns = append(columns, strings.ToUpper(r))
	}
	fmt.Fprintln(w, strings.Join(columns, "\t"))
	for _, workspace := range all {
		cells := []string{workspace.Name}
		if showBindings {
			cells = append(cells, binds(workspace.Name, bound, listErr))
		}
		cells = append(cells, fmt.Sprintf("%d/%d", workspace.Flagged, workspace.Reporting))
		for _, r := range release.Resources {
			cells = append(cells, strconv.Itoa(workspace.Objects[r]))
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	for _, workspace := range all {
		for _, obstacle := range workspace.Obstacles {
			fmt.Fprintf(w, "workspace %s: %s\n", workspace.Name, obstacle.Explain(workspace.Name))
		}
		for _, repo := range workspace.Orphans {
			fmt.Fprintf(w, "workspace %s: atprotorepo/%s has orphans, which block its release; see --orphans in kcp release --help\n", workspace.Name, repo)
		}
	}
	return w.Flush()
}

// binds returns the value of the BINDS column, which shows whether a workspace binds the APIExport.
// If listErr is set, the map of bound workspaces may be incomplete. A missing workspace is then
// shown as "unknown" instead of "no".
func binds(ws string, bound map[string]bool, listErr error) string {
	switch {
	case ws == "default":
		return "own"
	case bound[ws]:
		return "yes"
	case listErr != nil:
		return "unknown"
	}
	return "no"
}
