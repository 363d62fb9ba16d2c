package kubectlinfra

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
	"socialweb.computer/infra-apiserver/internal/console"
)

// newUI returns `kubectl infra ui`.
func newUI(f *factory, s Streams) *cobra.Command {
	var port int
	var noOpen bool
	cmd := &cobra.Command{
		Use:        "ui",
		SuggestFor: []string{"console", "dashboard", "web"},
		Short:      "Open the console in a browser",
		Long: "Serve the console on 127.0.0.1 until you press Ctrl-C, and open it in a browser. The console has the permissions of your kubeconfig.\n\n" +
			"The printed link works once, within two minutes. Press Enter to print another.",
		Example: "  kubectl infra ui\n  kubectl infra ui --port 8700 --no-open",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if port < 0 || port > 65535 {
				return usage(cmd, "invalid --port %d: use 1 to 65535, or 0 for a free port", port)
			}
			o, err := f.consoleOptions(cmd, s)
			if err != nil {
				return err
			}
			o.Port = port
			server, err := console.Listen(cmd.Context(), o)
			if err != nil {
				return fmt.Errorf("cannot serve the console: %w: choose another --port, or omit the flag", err)
			}
			return s.runConsole(cmd.Context(), server, !noOpen)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().IntVar(&port, "port", 0, "Port on 127.0.0.1. By default, a free port is chosen.")
	cmd.Flags().BoolVar(&noOpen, "no-open", false, "Only print the link, and do not start a browser.")
	completeFlag(cmd, "port", cobra.NoFileCompletions)
	return cmd
}

func (f *factory) consoleOptions(cmd *cobra.Command, s Streams) (o console.Options, err error) {
	o = console.Options{
		Directory: offerings.DefaultDirectory, Clock: s.Clock, Program: "kubectl infra",
		Flags: repeatFlags(cmd.Flags(), append([]string{"contracts-kubeconfig", "plc-url"}, serverFlags...)...),
	}
	if s.WithoutKubectl {
		o.Program = "kubectl-infra"
	}
	f.warningHandler = console.WarningHandler{}
	if o.Client, err = f.client(); err != nil {
		return o, err
	}
	if o.Contracts, err = f.contracts(o.Client); err != nil {
		return o, err
	}
	if o.Context, err = f.contextName(); err != nil {
		return o, err
	}
	c := o.Client                                               // The console keeps its context, even if the kubeconfig changes.
	connect := func() (*client.Client, error) { return c, nil } //nolint:unparam // NewIdentities requires this signature
	if f.plc != "" {
		connect = nil
	}
	o.Identities = func() *client.Identities { return client.NewIdentities(f.identities(), connect) }
	// Fail for a wrong kubeconfig. The page reports an outage, and recovers from it.
	ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
	defer cancel()
	if _, err := o.Client.API.Infras().List(ctx, metav1.ListOptions{Limit: 1}); client.IsNotServed(err) || apierrors.IsUnauthorized(err) {
		return o, err
	}
	return o, nil
}

// contextName returns the name under which the console shows the installation.
func (f *factory) contextName() (string, error) {
	if server, err := f.sshServer(); server != "" || err != nil {
		return server, err
	}
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(f.rules(), &f.overrides).RawConfig()
	return cmp.Or(f.overrides.CurrentContext, config.CurrentContext), err
}

// runConsole serves the console, and prints a link now and for each line of the input.
func (s Streams) runConsole(ctx context.Context, server *console.Server, open bool) error {
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx) }()
	fmt.Fprintln(s.Err, "The console is running. The link works once, within two minutes. Press Enter for another link, or Ctrl-C to stop.")
	fmt.Fprintln(s.Out, server.NewURL())
	if open {
		remove, err := openBrowser(ctx, server.NewURL())
		if err != nil {
			fmt.Fprintf(s.Err, "Warning: no browser was started, so open the link yourself: %v\n", err)
		}
		defer remove()
	}
	for entered := lines(ctx, s.In); ; {
		select {
		case err := <-served:
			return err
		case <-entered:
			fmt.Fprintln(s.Out, server.NewURL())
		}
	}
}

// lines signals each line of the input, which may be nil. A read from a terminal cannot be
// interrupted, so the last read can outlive ctx.
func lines(ctx context.Context, in io.Reader) <-chan struct{} {
	entered := make(chan struct{})
	if in == nil {
		return entered
	}
	allowBackgroundRead()
	go func() {
		for scanner := bufio.NewScanner(in); scanner.Scan(); {
			select {
			case entered <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return entered
}
