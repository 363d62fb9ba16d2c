package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// guestPair is a contract with its ComputeContracts. A contract has two of them during a move.
type guestPair struct {
	DeclaredGuest
	// spec is nil if the deployment does not declare the contract.
	spec *v1alpha1.Contract
	// current is nil if the contract has no ComputeContract. next is nil unless a move is in progress.
	current, next *v1alpha1.ComputeContract
}

// args returns the arguments that name the guest in a command.
func (g DeclaredGuest) args() string { return g.Deployment.Arg() + " " + g.Contract }

// pair reads the ComputeContracts of a contract. The receiver must be the client that serves them.
func (c *Client) pair(ctx context.Context, g DeclaredGuest) (p *guestPair, err error) {
	read := func(requests []v1alpha1.ContractRequest, superseded bool) (*v1alpha1.ComputeContract, error) {
		r := find.First(requests, func(r v1alpha1.ContractRequest) bool {
			return r.Contract == g.Contract && (superseded || !r.Superseded)
		})
		if r.UID == "" {
			return nil, nil
		}
		cc, err := c.ComputeContract(ctx, r.ComputeContract)
		if IsAbsent(err) || err == nil && cc.UID != r.UID {
			return nil, nil
		}
		return cc, err
	}
	p = &guestPair{DeclaredGuest: g, spec: g.Deployment.Declared(g.Contract)}
	if p.current, err = read(g.Deployment.Status.Requests, true); err == nil {
		p.next, err = read(g.Deployment.Status.Replacements, false)
	}
	return p, err
}

// declaredPair is like pair, but fails if the deployment does not declare the contract.
func (c *Client) declaredPair(ctx context.Context, g DeclaredGuest) (*guestPair, error) {
	if g.Deployment.Declared(g.Contract) == nil {
		return nil, NoSuchContract(g.Deployment, fmt.Sprintf("%q", g.Contract))
	}
	return c.pair(ctx, g)
}

// running reports whether the contract has a guest that is not ending.
func (p *guestPair) running() bool {
	return p.current != nil && p.current.Status.Phase == v1alpha1.ComputeHeld && !p.current.Spec.Release
}

// wantsGuest reports whether the contract has a guest, or gets one without a further request.
func (p *guestPair) wantsGuest() bool {
	return p.spec != nil && p.spec.State == v1alpha1.ContractRequested && p.Deployment.Meta.DeletionTimestamp == nil &&
		p.Deployment.PhaseOf(p.Contract) != v1alpha1.ContractPhaseReleased && !view.HasEnded(p.Deployment)
}

// remembered returns what the deployment's status remembers of the contract's backups.
func (g DeclaredGuest) remembered() v1alpha1.ContractDataStatus {
	return find.First(g.Deployment.Status.Data, func(s v1alpha1.ContractDataStatus) bool { return s.Contract == g.Contract })
}

// DataOptions contains the options that the operations on a guest's data share.
type DataOptions struct {
	// ignoreChecks ends the wait for a new guest as soon as it has taken over.
	ignoreChecks bool
	// Contracts is the client for the cluster that serves ComputeContracts.
	Contracts *Client
	// DryRun is "client" or "server" for a dry run, as in kubectl. Any other value saves the change.
	DryRun       string
	FieldManager string
	// If Wait is true, the operation returns only after the controllers have completed it.
	Wait bool
	// Confirm receives the consequences of a change before the change is made. An error cancels the change.
	Confirm func(ctx context.Context, consequences string) error
	// Warn receives warnings, and Report receives the progress. None of the functions may be nil.
	Warn   func(message string)
	Report func(Progress)
	// StopFirst lets a move end the old guest before the new one works. Force lets a rollback or an abort
	// continue although the other guest may still serve, or has writes that nothing keeps.
	StopFirst, Force bool
	// DropDamaged lets a backup delete the earlier backups that lack data.
	DropDamaged bool
	// Ask offers a step that the user has not requested. It is nil if nobody can answer.
	Ask func(consequences string) bool
}

func (o *DataOptions) isDryRun() bool { return o.DryRun == "client" || o.DryRun == "server" }

// confirm calls Confirm unless the operation is a dry run.
func (o *DataOptions) confirm(ctx context.Context, format string, args ...any) error {
	if o.isDryRun() {
		return nil
	}
	return o.Confirm(ctx, fmt.Sprintf(format, args...))
}

// DataResult is the outcome of a move or a restore.
type DataResult struct {
	// Deployment includes the edit, even after a dry run.
	Deployment *Deployment
	// Changed is true if the contract required an edit. Completed is true if the guest has the requested state.
	Changed, Completed bool
}

// editContract saves an edit of one contract. It retries if only the deployment's status or other
// contracts have changed, but fails if the contract differs from the one that the caller has read.
func (c *Client) editContract(ctx context.Context, g DeclaredGuest, edited *v1alpha1.Contract, o *DataOptions) (*DataResult, error) {
	d, read := g.Deployment, g.Deployment.Declared(g.Contract)
	result := &DataResult{Deployment: d, Changed: !equality.Semantic.DeepEqual(read, edited)}
	if !result.Changed {
		return result, nil
	}
	options := metav1.PatchOptions{FieldManager: cmp.Or(o.FieldManager, "kubectl-infra")}
	if o.DryRun == "server" {
		options.DryRun = []string{metav1.DryRunAll}
	}
	err := retry.RetryOnConflict(conflicts, func() error {
		if d.Meta.UID != g.Deployment.Meta.UID || !equality.Semantic.DeepEqual(d.Declared(g.Contract), read) {
			return fmt.Errorf("%s has changed in the meantime: check it, and run the command again", g)
		}
		result.Deployment = view.AsDeployment(d.Object.DeepCopyObject())
		*result.Deployment.Declared(g.Contract) = *edited
		if o.DryRun == "client" {
			return nil
		}
		patch, err := diff(d, result.Deployment)
		if err != nil {
			return err
		}
		obj, err := c.Patch(ctx, d.Target, patch, options)
		if apierrors.IsConflict(err) {
			if fresh, err := c.Deployment(ctx, d.Target); err == nil {
				d = fresh
			}
		}
		result.Deployment = view.AsDeployment(obj)
		return err
	})
	return result, err
}

// diff returns the patch between two versions of a deployment. The patch fails with a conflict if
// the server no longer has the first version.
func diff(from, to *Deployment) ([]byte, error) {
	original := view.AsDeployment(from.Object.DeepCopyObject())
	original.Meta.ResourceVersion = "" // The patch therefore contains the resourceVersion.
	before, err := json.Marshal(original.Object)
	if err != nil {
		return nil, err
	}
	after, err := json.Marshal(to.Object)
	if err != nil {
		return nil, err
	}
	return strategicpatch.CreateTwoWayMergePatch(before, after, from.Kind.New())
}

// instruct sets an annotation that instructs the controllers. An empty value removes the annotation.
// A dry run sends nothing.
func (o *DataOptions) instruct(ctx context.Context, cc *v1alpha1.ComputeContract, annotation, value string) error {
	if o.isDryRun() {
		return nil
	}
	return o.Contracts.Recovery().Instruct(ctx, cc.Name, annotation, value)
}
