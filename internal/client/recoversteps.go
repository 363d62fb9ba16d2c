package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Apply imports the keys, and runs the steps of a plan. It returns the failures of single Infras, whose remaining
// steps it skips. After any other failure, it stops.
func (r *Rescue) Apply(ctx context.Context, plan *recoverplan.Plan) (failed map[string]error, _ error) {
	if len(r.Keys) > 0 {
		if _, err := r.Client.Recovery().Keys(ctx, recovery.KeyRequest{Import: r.Keys}); err != nil {
			return nil, err
		}
	}
	failed = map[string]error{}
	for _, step := range plan.Steps {
		if failed[step.Name] != nil {
			continue
		}
		err := r.run(ctx, step)
		if err != nil && (step.Name == "" || ctx.Err() != nil) {
			return nil, err
		} else if err != nil {
			failed[step.Name] = err
		}
	}
	return failed, nil
}

func (r *Rescue) run(ctx context.Context, step recoverplan.Step) (err error) {
	c, target := r.Client, Target{Kind: Infras, Name: step.Name}
	switch step.Action {
	case recoverplan.TakeOver:
		return c.Recovery().TakeOver(ctx, r.repo)
	case recoverplan.Release:
		return c.Recovery().Release(ctx, r.repo, step.Award)
	case recoverplan.ReportLost:
		return c.reportLost(ctx, r.offer, step.Receipts)
	case recoverplan.CreateSecret:
		return r.createSecret(ctx, r.secrets[step.Ref])
	case recoverplan.CreateInfra:
		_, err = c.API.Infras().Create(ctx, step.Infra, metav1.CreateOptions{FieldManager: "kubectl-infra"})
	case recoverplan.CompleteInfra:
		return r.complete(ctx, step.Infra)
	case recoverplan.Adopt:
		return c.Adopt(ctx, c, target, step.Contract, AdoptOptions{Award: step.Award, Force: true})
	case recoverplan.Stage:
		return r.stage(ctx, step.Ref)
	case recoverplan.Request:
		if r.From != "" {
			const patch = `{"spec":{"contracts":[{"name":%q,"data":{"from":%q,"restoreToken":%q}}]}}`
			_, err = c.Patch(ctx, target, fmt.Appendf(nil, patch, step.Contract, r.From, rand.Text()), metav1.PatchOptions{FieldManager: "kubectl-infra"})
		}
		if err == nil {
			_, err = r.setState(ctx, step.Ref, v1alpha1.ContractRequested)
		}
	}
	return err
}

// complete writes the difference between a public Infra of the facts and its completed copy.
func (r *Rescue) complete(ctx context.Context, completed *v1alpha1.Infra) error {
	was := find.First(r.facts.Infras, func(infra v1alpha1.Infra) bool { return infra.Name == completed.Name })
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
		_, err = r.Client.Patch(ctx, Target{Kind: Infras, Name: completed.Name}, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}

func (r *Rescue) setState(ctx context.Context, ref recoverplan.Ref, state v1alpha1.ContractState) (*ChangeResult, error) {
	return r.Client.ChangeContracts(ctx, Target{Kind: Infras, Name: ref.Name}, &ContractChange{
		Edit: SetState(state), Contracts: []string{ref.Contract}, FieldManager: "kubectl-infra",
		Confirm: func(context.Context, *Deployment, []string) error { return nil },
	})
}

// stage returns when the controller has seen the state, which it would miss if the request came first.
func (r *Rescue) stage(ctx context.Context, ref recoverplan.Ref) error {
	staged, err := r.setState(ctx, ref, v1alpha1.ContractStaged)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	err = r.Client.awaitOne(ctx, staged.Deployment.Target, "", Goal{custom: func(d *Deployment) (bool, error) {
		return d.Status.ObservedGeneration >= staged.Deployment.Meta.Generation && d.PhaseOf(ref.Contract) == v1alpha1.ContractPhaseStaged, nil
	}})
	if err != nil {
		return fmt.Errorf("%s is not Staged yet: check that the controller runs (%w)", ref, err)
	}
	return nil
}

// storagePatience is how long a recovery waits for a storage that has failed since the plan has read it.
const storagePatience = 2 * time.Minute

// Await waits until a contract's guest has its data and passes its checks.
func (r *Rescue) Await(ctx context.Context, ref recoverplan.Ref, o *DataOptions) error {
	d, err := r.Client.Deployment(ctx, Target{Kind: Infras, Name: ref.Name})
	if err != nil {
		return err
	}
	_, err = r.Client.follow(ctx, DeclaredGuest{d, ref.Contract}, o, func(p *guestPair) (Progress, error) {
		progress, err := replacementOf(p, func(*v1alpha1.ComputeContract) bool { return true })
		if progress.ready {
			progress, err = startOf(p.current)
		}
		if progress.ready && !p.Deployment.HasGuest(ref.Contract) {
			progress = Progress{Step: "Waiting for the controller"}
		}
		if p.current != nil && compute.Reason(p.current, v1alpha1.ConditionRestored) == v1alpha1.ReasonStorageUnavailable {
			progress.patience = storagePatience
		}
		return progress, err
	})
	return err
}
