package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/diagnosis"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// loginStatusTimeout limits how long the search for a guest's problems can delay a login.
const loginStatusTimeout = 2 * time.Second

// reportTimeout limits how long a guest that does not answer can delay its status.
const reportTimeout = 3 * time.Second

// statusOptions contains the flags of `kubectl infra status`.
type statusOptions struct {
	Streams
	output  string
	dismiss bool
	// notes is a result of run.
	notes []problem.Problem
}

// newStatus returns `kubectl infra status`.
func newStatus(f *factory, s Streams) *cobra.Command {
	o := &statusOptions{Streams: s}
	cmd := &cobra.Command{
		Use:        "status [NAME...]",
		SuggestFor: []string{"info"},
		Short:      "Show what needs attention",
		Long: "Show the problems of your guests, accounts and offers, each with its deadline and a remedy. With names, show only the " +
			"problems of those guests, and ask them whether they have run out of disk space or memory. The exit code is 1 if there is a problem. " +
			"Notes, such as one about newer images, do not change it.\n\n" +
			"A guest that was lost with some of its data stays a problem for seven days, or until you dismiss the loss. " +
			"You can also dismiss a port that has not returned after a move or an abort.",
		Example: "  kubectl infra status\n  kubectl infra status db -o json\n  kubectl infra status db --dismiss",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{"", "json", "yaml"}, o.output) {
				return usage(cmd, "invalid --output %q: use json or yaml", o.output)
			}
			problems, err := o.run(cmd.Context(), f, args)
			if cmd.Context().Err() != nil {
				return &exit{code: interrupted}
			}
			if err != nil {
				return err
			}
			if err := o.print(problems, remedyFlags(cmd)); err != nil || len(problems) == 0 {
				return err
			}
			return &exit{code: 1}
		},
		ValidArgsFunction: f.completeNames(0, client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Output format. One of: (json, yaml).")
	cmd.Flags().BoolVar(&o.dismiss, "dismiss", false, "Stop reporting the current losses of the named guests, or of all guests. This deletes no disk.")
	completeFlag(cmd, "output", oneOf("json", "yaml"))
	return cmd
}

// remedyFlags returns the flags that make a remedy's command use the same servers.
func remedyFlags(cmd *cobra.Command) string {
	return repeatFlags(cmd.Flags(), serverFlags...) + repeatFlags(cmd.Flags(), "contracts-kubeconfig")
}

func (f *factory) workspace(ctx context.Context) (*client.Client, *problem.Workspace, error) {
	c, err := f.client()
	if err != nil {
		return nil, nil, err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return nil, nil, err
	}
	w := diagnosis.ReadWorkspace(ctx, c, contracts)
	return c, w, nil
}

// run returns the problems that remain after any dismissal.
func (o *statusOptions) run(ctx context.Context, f *factory, names []string) ([]problem.Problem, error) {
	if _, err := f.client(); err != nil { // A login to the server can wait for a passphrase.
		return nil, err
	}
	stop := f.reportSlowServer()
	c, w, err := f.workspace(ctx)
	stop()
	if err != nil {
		return nil, err
	}
	refs := make([]client.Reference, len(names))
	for i, name := range names {
		if refs[i], err = f.reference(name, problem.RentingKinds...); err != nil {
			return nil, err
		}
	}
	if err := diagnosis.ReadNamed(ctx, c, w, refs); err != nil {
		return nil, err
	}
	// If the server is stopped or is the wrong one, the usual error has the better advice.
	nothingRead := len(w.Unread) > len(problem.RentingKinds)+len(problem.HostingKinds)
	if err := w.Unread[client.AtprotoRepos]; o.output == "" && (nothingRead || client.IsNotServed(err)) {
		return nil, err
	}
	subjects := make([]problem.Subject, len(names))
	for i, r := range refs {
		if subjects[i], err = diagnosis.FindSubject(w, r); err != nil {
			return nil, err
		}
	}
	if err := o.refreshReports(ctx, f, c, w, subjects); err != nil {
		return nil, err
	}
	if o.dismiss {
		if err := o.dismissProblems(ctx, f, c, w, subjects); err != nil {
			return nil, err
		}
	}
	problems := o.selected(w, subjects)
	o.notes = slices.DeleteFunc(problem.Notes(w, o.Clock.Now()), func(p problem.Problem) bool { return len(subjects) > 0 && !slices.ContainsFunc(subjects, p.Concerns) })
	if len(problems) == 0 && o.output == "" {
		for _, line := range w.InTransition(subjects) {
			fmt.Fprintln(o.Err, line)
		}
	}
	return problems, nil
}

func (o *statusOptions) refreshReports(ctx context.Context, f *factory, c *client.Client, w *problem.Workspace, subjects []problem.Subject) error {
	if len(subjects) == 0 {
		return nil
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for _, warning := range diagnosis.RefreshReports(ctx, contracts, w, subjects, o.Clock.Now()) {
		fmt.Fprintln(o.Err, "Warning: "+printable.Line(warning))
	}
	return nil
}

func (o *statusOptions) selected(w *problem.Workspace, subjects []problem.Subject) []problem.Problem {
	problems := []problem.Problem{}
	for _, p := range problem.List(w, o.Clock.Now()) {
		pauses := p.Reason == problem.ReasonHostDiskFull && slices.ContainsFunc(subjects, w.PausedHere)
		lacksKey := p.Reason == problem.ReasonKeyNotExported && w.UsesRecoveryKey(subjects...)
		if len(subjects) == 0 || p.Reason == problem.ReasonUnreadable || pauses || lacksKey || slices.ContainsFunc(subjects, p.Concerns) {
			problems = append(problems, p)
		}
	}
	return problems
}

func (o *statusOptions) dismissProblems(ctx context.Context, f *factory, c *client.Client, w *problem.Workspace, subjects []problem.Subject) error {
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	losses := slices.DeleteFunc(o.selected(w, subjects), func(p problem.Problem) bool { return !p.Dismissible() })
	if len(losses) == 0 {
		fmt.Fprintln(o.Err, "There is no loss to dismiss. Other problems end when you remove their cause.")
	}
	for _, loss := range losses {
		if err := diagnosis.Dismiss(ctx, c, contracts, w, &loss); err != nil {
			return err
		}
		what := "loss"
		if !loss.IsLoss() {
			what = "missing port"
		}
		fmt.Fprintf(o.Err, "Dismissed the %s of %s: %s\n", what, loss.Object, loss.Message)
	}
	return nil
}

func (o *statusOptions) print(problems []problem.Problem, flags string) error {
	if o.output != "" {
		return o.encode(struct {
			Items []problem.Problem `json:"items"`
			Notes []problem.Problem `json:"notes,omitempty"`
		}{problems, o.notes}, o.output)
	}
	for _, p := range slices.Concat(problems, o.notes) {
		fmt.Fprintf(o.hints(), "%s\n\n", p.Text("kubectl infra", flags))
	}
	_, err := fmt.Fprintln(o.Out, problem.Summary(len(problems)))
	return err
}

// warnOfProblems prints the problems of a guest. It ignores errors, because a login does not require these reads.
func (f *factory) warnOfProblems(cmd *cobra.Command, s Streams, g client.GuestRef) {
	ctx, cancel := context.WithTimeout(cmd.Context(), loginStatusTimeout)
	defer cancel()
	_, w, err := f.workspace(ctx)
	if err != nil {
		return
	}
	name, _ := g.ComputeContractName() // The login has used it.
	subject := w.SubjectOfContract(name)
	for _, p := range problem.List(w, s.Clock.Now()) {
		if p.Concerns(subject) {
			fmt.Fprintln(s.Err, "Warning: "+p.Text("kubectl infra", remedyFlags(cmd)))
		}
	}
}
