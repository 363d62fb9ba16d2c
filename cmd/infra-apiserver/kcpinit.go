package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/kcp/setup"
)

// newKCPInit returns `kcp init`, which sets up the workspace that contains the APIExport.
func newKCPInit() *cobra.Command {
	var o setup.Options
	var kubeconfig, context, authorities, shardCert, shardKey string
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Check prerequisites and set up the kcp provider workspace",
		Long: "Applies the manifests in artifacts/kcp to the workspace that --kubeconfig selects. The command uses " +
			"server-side apply, so it preserves up-to-date objects and fields that others added. It first checks kcp, any " +
			"existing APIExport with the same name, and --url. It writes nothing if tenants would be unable to reach this " +
			"server or would lose access to their objects.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := o.Validate()
			if err != nil {
				return err
			}
			if o.Config, err = workspaceConfig(kubeconfig, context); err != nil {
				return err
			}
			if authorities != "" {
				if o.CABundle, err = os.ReadFile(authorities); err != nil {
					return fmt.Errorf("--url-ca-file: %w", err)
				}
			}
			if shardCert != "" || shardKey != "" {
				pair, err := tls.LoadX509KeyPair(shardCert, shardKey)
				if err != nil {
					return fmt.Errorf("--shard-client-cert-file and --shard-client-key-file: %w", err)
				}
				o.ShardCertificate = &pair
			}
			o.Out = cmd.OutOrStdout()
			report, err := setup.Init(cmd.Context(), o)
			printReport(o.Out, report)
			if err == nil && !o.DryRun {
				fmt.Fprintf(o.Out, "workspaces can bind %s\n", o.Export)
			}
			return err
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&kubeconfig, "kubeconfig", "", "Path to a kubeconfig file for an administrator of the provider workspace. "+
		"If empty, kubectl's default is used.")
	fs.StringVar(&context, "context", "", "The kubeconfig context to use. If empty, the current context is used.")
	fs.StringSliceVar(&o.URLs, "url", nil, "URL at which the shards reach this server, such as "+
		"https://kcp.example.com/services/infra. It is the shards' virtual workspace URL followed by the "+
		"--kcp-path-prefix of serve. If the shards use different URLs, specify each one.")
	fs.StringVar(&authorities, "url-ca-file", "", "CA bundle for verifying the certificate at --url. If empty, the kubeconfig's CA is used.")
	fs.StringVar(&shardCert, "shard-client-cert-file", "", "A shard's client certificate (see the shard's flag of the same "+
		"name), used to test --url. If empty, that test is skipped.")
	fs.StringVar(&shardKey, "shard-client-key-file", "", "Private key for --shard-client-cert-file.")
	fs.StringVar(&o.Export, "export", setup.DefaultExport, "Name of the APIExport.")
	fs.BoolVar(&o.DryRun, "dry-run", false, "Print the changes without making them.")
	fs.BoolVar(&o.Force, "force-conflicts", false, "Take ownership of fields that have another manager, and replace a URL "+
		"even if tenants have objects there.")
	fs.DurationVar(&o.Timeout, "timeout", setup.DefaultTimeout, "How long to wait for kcp to process the applied manifests.")
	return cmd
}

// workspaceConfig loads a client configuration with kubectl's rules for finding the kubeconfig
// file.
func workspaceConfig(kubeconfig, context string) (*rest.Config, error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = kubeconfig
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{CurrentContext: context}).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return config, nil
}

// printReport prints each finding of a report with its remedy.
func printReport(out io.Writer, r *setup.Report) {
	for _, f := range r.Faults {
		fmt.Fprintf(out, "- %s\n  %s\n", f.Fault, f.Remedy)
	}
	for _, f := range r.Unknown {
		fmt.Fprintf(out, "? %s\n  %s\n", f.Fault, f.Remedy)
	}
}
