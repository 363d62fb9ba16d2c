package kubectlinfra

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// interrupted is the exit code after Ctrl-C, as in a shell.
	interrupted = 130
	// releaseTimeout limits the time to delete the deployment at the end of a run.
	releaseTimeout = 15 * time.Second
)

// runOptions contains the flags of `kubectl infra run`.
type runOptions struct {
	image, userData      string
	cpu, memory, storage resource.QuantityValue
	bidders              []string
	ttl, timeout         time.Duration
	terminal             int
	quiet                bool
}

// newRun returns `kubectl infra run`.
func newRun(f *factory, s Streams) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use:   "run [-- COMMAND...]",
		Short: "Request a temporary guest, open a shell or run a command in it, and release it",
		Long: "Request a temporary guest, open a shell or run a command in it, and release it. The exit code is that of the shell or " +
			"command, 1 if no guest became ready, 130 after Ctrl-C, and 255 if the connection failed.\n\n" +
			"The guest and its disk are deleted when the command ends, when you press Ctrl-C, or at the latest after --ttl. " +
			"The guest belongs to a private EphemeralInfra, so neither the command nor the user data is published.\n\n" +
			"If the connection is lost, the guest restarts or the terminal closes, the guest is kept until --ttl. A shell at a terminal " +
			"reconnects for up to --timeout. A command is never started twice: the plugin prints how to return to the guest and how to end it.",
		Example: "  kubectl infra run\n  kubectl infra run --bidder bob.example.com --cpu 4 --memory 8Gi -- nproc\n" +
			"  tar -c src | kubectl infra run --ttl 3h -- 'tar -x && make -C src test'",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 0 && cmd.ArgsLenAtDash() != 0:
				return usage(cmd, "unexpected argument %q: put the command after --", args[0])
			case o.ttl < time.Minute || o.ttl > 365*24*time.Hour:
				return usage(cmd, "invalid --ttl %s: use 1m to 8760h", o.ttl)
			case o.timeout < time.Second || o.timeout > 24*time.Hour:
				return usage(cmd, "invalid --timeout %s: use 1s to 24h", o.timeout)
			}
			err := o.run(cmd, f, s, args)
			if cmd.Context().Err() != nil {
				return &exit{code: interrupted}
			}
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	flags := cmd.Flags()
	flags.StringVar(&o.image, "image", "", "Name of the image in the bidder's offering. Defaults to the bidder's first image.")
	flags.Var(&o.cpu, "cpu", "Number of cores. By default, the bidder chooses.")
	flags.Var(&o.memory, "memory", "Memory, such as 2Gi. By default, the bidder chooses.")
	flags.Var(&o.storage, "storage", "Size of the disk, such as 20Gi. By default, the bidder chooses.")
	flags.StringSliceVar(&o.bidders, "bidder", nil, "Accounts (handles or DIDs) that may host the guest. Defaults to those that the installation allows.")
	flags.StringVar(&o.userData, "user-data", "", "File with a cloud-config or a script to apply before the command starts.")
	flags.DurationVar(&o.ttl, "ttl", time.Hour, "Maximum lifetime of the guest, at least one minute. It also applies if this program is killed.")
	flags.DurationVar(&o.timeout, "timeout", 10*time.Minute, "How long to wait until the guest is ready, and how long to retry a connection.")
	flags.CountVarP(&o.terminal, "tty", "t", "Allocate a terminal for the command, like ssh -t.")
	flags.BoolVarP(&o.quiet, "quiet", "q", false, "Do not print progress messages.")
	return cmd
}

func (o *runOptions) run(cmd *cobra.Command, f *factory, s Streams, command []string) error {
	ctx := cmd.Context()
	infra, err := o.deployment(cmd, f)
	if err != nil {
		return err
	}
	c, err := f.client()
	if err != nil {
		return err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	t, p := client.Target{Kind: client.EphemeralInfras, Name: infra.Name}, &progress{out: s.Err, clock: s.Clock, started: s.Clock.Now()}
	if o.quiet {
		p.out = io.Discard
	}
	defer p.show("")
	p.show(fmt.Sprintf("Requesting a guest as %s, which ends after %s at the latest", t.Arg(), duration.HumanDuration(o.ttl)))
	_, err = c.API.EphemeralInfras().Create(ctx, infra, metav1.CreateOptions{FieldManager: "kubectl-infra"})
	if apierrors.IsAlreadyExists(err) || apierrors.IsInvalid(err) || apierrors.IsForbidden(err) {
		return err
	}
	// The create request may have succeeded even if it returned some other error, so the cleanup
	// below always tries to delete the object.
	created := err == nil
	session := &runSession{Streams: s, options: o, client: c, contracts: contracts, target: t, progress: p, command: command}
	defer func() {
		if session.keep {
			session.explainKept(cmd.Flags())
		} else {
			session.release(ctx, cmd.Flags(), created)
		}
	}()
	if err != nil {
		return err
	}
	d, err := o.await(ctx, c, t, p)
	if err != nil {
		return err
	}
	return session.run(ctx, d)
}

// deployment returns the object to create.
func (o *runOptions) deployment(cmd *cobra.Command, f *factory) (*v1alpha1.EphemeralInfra, error) {
	guest := client.GuestOptions{Image: o.image, ReadyTimeout: o.timeout}
	var err error
	if guest.Bidders, err = f.clusterIdentities().ResolveAccounts(cmd.Context(), o.bidders); err != nil {
		return nil, fmt.Errorf("--bidder %w", err)
	}
	if o.userData != "" {
		data, err := os.ReadFile(o.userData)
		if err != nil {
			return nil, fmt.Errorf("--user-data: %w: specify a readable file", err)
		}
		guest.UserData = string(data)
	}
	given := func(flag string, value *resource.QuantityValue) *resource.Quantity {
		if !cmd.Flags().Changed(flag) {
			return nil
		}
		return &value.Quantity
	}
	guest.Resources = v1alpha1.ComputeResources{CPU: given("cpu", &o.cpu), Memory: given("memory", &o.memory), Storage: given("storage", &o.storage)}
	return client.TemporaryDeployment(&guest, o.ttl), nil
}

// await reports the progress until the guest is ready, and returns the deployment.
func (o *runOptions) await(ctx context.Context, c *client.Client, t client.Target, p *progress) (*client.Deployment, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	current, err := c.AwaitReady(ctx, t, p.update)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("the guest was not ready after %s: raise --timeout, or fix the cause%s", o.timeout, c.NotReadyReason(ctx, t))
	}
	return current, err
}
