package undelete

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	undeletePollInterval = 100 * time.Millisecond
	// quietWait is how long undelete waits before it says for what.
	quietWait = 3 * time.Second
	// finalizerGrace is how long undelete waits for the finalizers of other controllers.
	finalizerGrace = 30 * time.Second
)

// settled waits until the deployment has finished ending the contract's guest. It returns the
// deployment, or nil if the deployment does not exist.
//
// Users often undelete immediately after an accidental deletion. Without this wait, the newest disk
// would not be listed yet, and an older disk could be chosen.
func (u *undeletion) settled(ctx context.Context) (d *client.Deployment, err error) {
	err = u.poll(ctx, "the guests of "+u.Target.Describe()+" to end", func(ctx context.Context) (bool, error) {
		if d, err = u.client.Deployment(ctx, u.Target); apierrors.IsNotFound(err) {
			return true, nil
		}
		if err != nil || d.Meta.DeletionTimestamp == nil {
			return err == nil && !u.ending(d), err
		}
		if !slices.Contains(d.Meta.Finalizers, v1alpha1.FinalizerRelease) && u.Clock.Since(d.Meta.DeletionTimestamp.Time) > finalizerGrace {
			return false, fmt.Errorf("%s is being deleted, and waits for the finalizers %q: remove them, or undelete the guest into another deployment with --award", u.Target.Describe(), d.Meta.Finalizers)
		}
		return false, nil
	})
	return d, err
}

// settleOwner is like settled(), but waits for the deployment that owns the selected award. That
// deployment can differ from the one that receives the undeleted guest.
func (u *undeletion) settleOwner(ctx context.Context) error {
	if u.Award == "" {
		return nil
	}
	list, err := u.client.API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) { // Another server serves the ComputeContracts, so this server will refuse the undelete.
		return nil
	}
	if err != nil {
		return err
	}
	cc := recovery.Manager(list.Items, u.Award)
	if cc == nil || metav1.GetControllerOf(cc) == nil {
		return nil
	}
	owner, other := metav1.GetControllerOf(cc), *u
	other.Target = client.Target{Kind: client.Infras, Name: owner.Name}
	other.Contract = cc.Labels[v1alpha1.LabelContract]
	if owner.Kind == client.EphemeralInfras.Name {
		other.Target.Kind = client.EphemeralInfras
	}
	_, err = other.settled(ctx)
	return err
}

// ending reports whether a deployment may be about to end a guest of the contract.
func (u *undeletion) ending(d *client.Deployment) bool {
	ends := func(r v1alpha1.ContractRequest) bool {
		i := slices.Index(d.ContractNames(), r.Contract)
		phase := d.PhaseOf(r.Contract)
		unwanted := i < 0 || d.Spec.Contracts[i].State != v1alpha1.ContractRequested
		return (u.Contract == "" || u.Contract == r.Contract) && (r.Superseded || phase == v1alpha1.ContractPhaseReleasing || unwanted && !view.IsFinal(phase))
	}
	return d.Status.ObservedGeneration < d.Meta.Generation && len(d.Status.Requests) > 0 ||
		slices.ContainsFunc(d.Status.Requests, ends) || slices.ContainsFunc(d.Status.Replacements, ends)
}

// poll waits for a condition. If the wait takes more than a few seconds, it prints the given
// description of the condition.
func (u *undeletion) poll(ctx context.Context, what string, done wait.ConditionWithContextFunc) error {
	const maxInterval = 2 * time.Second
	started, reported := time.Now(), false
	for {
		ok, err := done(ctx)
		waited := time.Since(started)
		switch {
		case ok && err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("stopped waiting for %s; see `kubectl infra tree %s`: %w", what, u.Target.Arg(), ctx.Err())
		case err != nil:
			return err
		case !reported && waited > quietWait:
			reported = true
			fmt.Fprintf(u.Messages, "Waiting for %s\n", what)
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(max(waited/8, undeletePollInterval), maxInterval)):
		}
	}
}

// awaitGuest waits until the deployment shows the guest of a ComputeContract as deployed, and returns that version.
func (u *undeletion) awaitGuest(ctx context.Context, name string) (*client.Deployment, error) {
	d, err := u.client.Deployment(ctx, u.Target)
	if err != nil {
		return nil, err
	}
	started, reported := time.Now(), false
	o := &client.DataOptions{Report: func(client.Progress) {
		if !reported && time.Since(started) > quietWait {
			reported = true
			fmt.Fprintln(u.Messages, "Waiting for the host to start the guest")
		}
	}}
	d, err = u.client.AwaitEntry(ctx, client.DeclaredGuest{Deployment: d, Contract: u.Contract}, o, func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		// The contract can be requested before the controller has found the ComputeContract.
		switch cc, err := u.client.ComputeContract(ctx, name); {
		case apierrors.IsNotFound(err):
			return client.Progress{}, errors.New("the request was withdrawn, because the contract was changed: run the command again")
		case err != nil:
			return client.Progress{}, err
		case cc.Status.Phase.Finished():
			// If the contract stayed Requested, its replace policy would rent a new guest.
			failure := fmt.Errorf("%s; %s stays Staged, and any backups are listed by: kubectl infra backups %[2]s", cc.Status.Message, u.Target.Arg()+"/"+u.Contract)
			return client.Progress{}, errors.Join(failure, u.setContract(ctx, v1alpha1.Contract{Name: u.Contract, State: v1alpha1.ContractStaged}))
		default:
			p := e.Until(e.Request().UID == cc.UID && e.Deployment.HasGuest(e.Contract))
			p.Blocked = false // An error would end the guest that is returning.
			return p, nil
		}
	})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("stopped waiting for the host to start the guest; see `kubectl infra tree %s`: %w", u.Target.Arg(), ctx.Err())
	}
	return d, err
}
