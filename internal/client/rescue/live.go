package rescue

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/adoption"
	"socialweb.computer/infra-apiserver/internal/client/diagnosis"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// problemsTimeout limits how long a recovery waits for the conditions that its steps have outdated to end.
const problemsTimeout = 15 * time.Second

// Live implements Installation with the API.
type Live struct {
	*client.Client
	// Progress receives the progress and the warnings of Await.
	Progress *client.DataOptions
	// ReplacesUnreachable is true if a guest that does not answer loses its disk. Observe then gives it more time.
	ReplacesUnreachable bool

	// Observe sets these fields.
	repo   string
	offer  *Offer
	infras []v1alpha1.Infra
}

// Secret implements Installation.
func (l *Live) Secret(ctx context.Context, ref v1alpha1.SecretReference) (*corev1.Secret, error) {
	return secrets.Read(ctx, l.Client, ref)
}

// CreateSecret implements Installation.
func (l *Live) CreateSecret(ctx context.Context, secret *corev1.Secret, dryRun bool) error {
	return secrets.Create(ctx, l.Client, secret, dryRun)
}

// Run implements Installation.
func (l *Live) Run(ctx context.Context, step recoverplan.Step, from string) (err error) {
	c, target := l.Client, client.Target{Kind: client.Infras, Name: step.Name}
	switch step.Action {
	case recoverplan.TakeOver:
		return c.Recovery().TakeOver(ctx, l.repo)
	case recoverplan.Release:
		return c.Recovery().Release(ctx, l.repo, step.Award)
	case recoverplan.ReportLost:
		return hostadmin.ReportLost(ctx, c, l.offer.Name, step.Receipts)
	case recoverplan.CreateInfra:
		_, err = c.API.Infras().Create(ctx, step.Infra, metav1.CreateOptions{FieldManager: "kubectl-infra"})
	case recoverplan.CompleteInfra:
		return l.complete(ctx, step.Infra)
	case recoverplan.Adopt:
		return adoption.Adopt(ctx, c, c, target, step.Contract, adoption.AdoptOptions{Award: step.Award, Force: true})
	case recoverplan.Stage:
		return l.stage(ctx, step.Ref)
	case recoverplan.Request:
		if from != "" {
			const patch = `{"spec":{"contracts":[{"name":%q,"data":{"from":%q,"restoreToken":%q}}]}}`
			_, err = c.Patch(ctx, target, fmt.Appendf(nil, patch, step.Contract, from, rand.Text()), metav1.PatchOptions{FieldManager: "kubectl-infra"})
		}
		if err == nil {
			_, err = l.setState(ctx, step.Ref, v1alpha1.ContractRequested)
		}
	}
	return err
}

// complete writes the difference between a public Infra of the facts and its completed copy.
func (l *Live) complete(ctx context.Context, completed *v1alpha1.Infra) error {
	was := find.First(l.infras, func(infra v1alpha1.Infra) bool { return infra.Name == completed.Name })
	was.ResourceVersion = "" // The takeover has changed the status since.
	completed.ResourceVersion = ""
	before, err := json.Marshal(was)
	if err != nil {
		return err
	}
	after, err := json.Marshal(completed)
	if err != nil {
		return err
	}
	patch, err := strategicpatch.CreateTwoWayMergePatch(before, after, completed)
	if err == nil {
		_, err = l.Patch(ctx, client.Target{Kind: client.Infras, Name: completed.Name}, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}

func (l *Live) setState(ctx context.Context, ref recoverplan.Ref, state v1alpha1.ContractState) (*provision.ChangeResult, error) {
	return provision.ChangeContracts(ctx, l.Client, client.Target{Kind: client.Infras, Name: ref.Name}, &provision.ContractChange{
		Edit: provision.SetState(state), Contracts: []string{ref.Contract}, FieldManager: "kubectl-infra",
		Confirm: func(context.Context, *client.Deployment, []string) error { return nil },
	})
}

// stage returns when the controller has seen the state, which it would miss if the request came first.
func (l *Live) stage(ctx context.Context, ref recoverplan.Ref) error {
	staged, err := l.setState(ctx, ref, v1alpha1.ContractStaged)
	if err != nil {
		return err
	}
	return l.AwaitStaged(ctx, client.DeclaredGuest{Deployment: staged.Deployment, Contract: ref.Contract})
}

// Await implements Installation.
func (l *Live) Await(ctx context.Context, ref recoverplan.Ref) (string, error) {
	d, err := l.Deployment(ctx, client.Target{Kind: client.Infras, Name: ref.Name})
	if err != nil {
		return "", err
	}
	return l.AwaitService(ctx, client.DeclaredGuest{Deployment: d, Contract: ref.Contract}, l.Progress)
}

// HasProblems gives the controllers time to withdraw their reports of orphans and unknown receipts, and then reports
// whether anything needs attention. It does not wait for a problem that a recovery cannot have solved.
func (l *Live) HasProblems(ctx context.Context, now func() time.Time) bool {
	var problems []problem.Problem
	_ = wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, problemsTimeout, true, func(context.Context) (bool, error) {
		problems = problem.List(diagnosis.ReadWorkspace(ctx, l.Client, l.Client), now())
		// The plan has its own advice about the key.
		problems = slices.DeleteFunc(problems, func(p problem.Problem) bool { return p.Reason == problem.ReasonKeyNotExported })
		return len(problems) == 0 || slices.ContainsFunc(problems, isLasting), nil
	})
	return len(problems) > 0
}

// isLasting reports whether only the user or a certificate authority ends a problem.
func isLasting(p problem.Problem) bool {
	return p.LostAward != "" || p.Reason == problem.ReasonCertificateMissing || p.Reason == problem.ReasonDataShrank
}
