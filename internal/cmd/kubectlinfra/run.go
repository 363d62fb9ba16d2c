package kubectlinfra

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
)

const (
	// interrupted is the exit code after Ctrl-C, as in a shell.
	interrupted = 130
	// brokenPipe is the exit code after SIGPIPE, as in a shell.
	brokenPipe = 141
	// releaseTimeout limits the time to delete the deployment at the end of a run.
	releaseTimeout = 15 * time.Second
)

// runOptions contains the flags of `kubectl infra run`.
type runOptions struct {
	guestFlags
	ttl      time.Duration
	terminal int
}

// newRun returns `kubectl infra run`.
func newRun(f *factory, s Streams) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use:   "run [-- COMMAND...]",
		Short: "Request a temporary guest, open a shell or run a command in it, and release it",
		Long: "Request a temporary guest, open a shell or run a command in it, and release it. The exit code is that of the shell or " +
			"command, 1 if no guest became ready, 130 after Ctrl-C, 141 if the reader of its output has exited, " +
			"and 255 if the connection failed.\n\n" +
			"One argument after -- is a shell command. Several arguments are a program and its exact arguments, as with `kubectl infra exec`.\n\n" +
			"The guest and its disk are deleted when the command ends, when you press Ctrl-C, or at the latest at its deadline. " +
			"Without --ttl, the plugin keeps the deadline 40 to 60 minutes ahead for as long as it runs. " +
			"The guest belongs to a private EphemeralInfra, so neither the command nor the user data is published.\n\n" +
			"If the connection is lost, the guest restarts or the terminal closes, the guest is kept until its deadline. A shell at a terminal " +
			"reconnects for up to --timeout. A command is never started twice: the plugin prints how to return to the guest and how to end it.",
		Example: "  kubectl infra run\n  kubectl infra run --bidder bob.example.com --cpu 4 --memory 8Gi -- nproc\n" +
			"  tar -c src | kubectl infra run --ttl 3h -- 'tar -x --no-same-owner && make -C src test'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && cmd.ArgsLenAtDash() != 0 {
				return usage(cmd, "unexpected argument %q: put the command after --", args[0])
			}
			if err := cmp.Or(checkTTL(cmd, o.ttl), o.checkTimeout(cmd)); err != nil {
				return err
			}
			if len(args) > 1 {
				args = []string{quoteWords(args)}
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
	o.addFlags(flags, "How long to wait until the guest is ready, and how long to retry a connection.")
	flags.DurationVar(&o.ttl, "ttl", time.Hour, "Maximum lifetime of the guest, at least one minute. It also applies if this program is killed. "+
		"If you omit the flag, the lifetime is extended while this program runs.")
	flags.CountVarP(&o.terminal, "tty", "t", "Allocate a terminal for the command, like ssh -t.")
	return cmd
}

func (o *runOptions) run(cmd *cobra.Command, f *factory, s Streams, command []string) error {
	ctx := cmd.Context()
	// A message to a closed pipe must not end this process before it has released the guest.
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	guest, err := o.guest(cmd, f)
	if err != nil {
		return err
	}
	infra := provision.TemporaryDeployment(&guest, o.ttl)
	c, err := f.client()
	if err != nil {
		return err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	t, p := client.Target{Kind: client.EphemeralInfras, Name: infra.Name}, o.progress(s)
	defer p.show("")
	extends := !cmd.Flags().Changed("ttl")
	if extends {
		p.show(fmt.Sprintf("Requesting a guest as %s, which ends with this command", t.Arg()))
	} else {
		p.show(fmt.Sprintf("Requesting a guest as %s, which ends after %s at the latest", t.Arg(), duration.HumanDuration(o.ttl)))
	}
	infra, err = c.API.EphemeralInfras().Create(ctx, infra, metav1.CreateOptions{FieldManager: "kubectl-infra"})
	if apierrors.IsAlreadyExists(err) || apierrors.IsInvalid(err) || apierrors.IsForbidden(err) {
		return err
	}
	// The create request may have succeeded even if it returned some other error, so the cleanup
	// below always tries to delete the object.
	created := err == nil
	session := &runSession{Streams: s, options: o, client: c, contracts: contracts, target: t, progress: p, command: command}
	session.ttl.Store(int64(o.ttl))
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
	if extends {
		defer session.keepExtending(ctx)()
	}
	d, err := o.await(ctx, c, client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: client.GuestContract}, p)
	if err != nil {
		return err
	}
	return session.run(ctx, d)
}
