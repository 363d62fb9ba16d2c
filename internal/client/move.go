package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/util/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// requireReplace returns an error unless an edit of the contract replaces its guest.
func (p *guestPair) requireReplace() error {
	if p.spec.Replace == v1alpha1.ReplaceOnChange {
		return nil
	}
	return fmt.Errorf("%s does not have replace: OnChange, so nothing was changed; to allow a new guest, run:\n  "+
		`kubectl patch %s %s -p '{"spec":{"contracts":[{"name":%q,"replace":"OnChange"}]}}'`, p, p.Deployment.Kind.singular, p.Deployment.Name, p.Contract)
}

// checkHandover returns an error if the contract's data cannot be passed to a new guest now.
func (p *guestPair) checkHandover() error {
	if err := p.requireData(); err != nil || !p.running() {
		return err
	}
	if err := p.unavailable(p.current); err != nil {
		return fmt.Errorf("nothing was changed, because the old guest must take a final backup: %w", err)
	}
	return nil
}

func (p *guestPair) paths() string { return printable.Line(strings.Join(p.spec.Data.Paths, ", ")) }

// Move replaces a contract's guest with a guest at the host that has the given DID. It makes that
// host the contract's only bidder.
func (c *Client) Move(ctx context.Context, g DeclaredGuest, host string, o *DataOptions) (*DataResult, error) {
	p, err := o.Contracts.declaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	there := p.running() && p.current.Status.Winner == host
	switch err := p.requireReplace(); {
	case err != nil:
		return nil, err
	case slices.Contains(p.spec.DenyBidderDIDs, host):
		return nil, fmt.Errorf("%s excludes the host %s, so nothing was changed: remove the host from denyBidderDids first", g, host)
	case there && p.next != nil:
		return nil, fmt.Errorf("the old guest of %s runs at that host, but a move is in progress: to cancel it, run kubectl infra move %s --abort", g, g.args())
	case there && (len(p.spec.BidderDIDs) == 0 || slices.Contains(p.spec.BidderDIDs, host)):
		return &DataResult{Deployment: g.Deployment, Completed: true}, nil
	}
	edited := p.spec.DeepCopy()
	edited.BidderDIDs = []string{host}
	if !there && !slices.Equal(p.spec.BidderDIDs, edited.BidderDIDs) {
		if err := p.confirmMove(ctx, host, o); err != nil {
			return nil, err
		}
	}
	result, err := c.editContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	if result.Changed {
		o.Warn("bidderDids now lists only " + host + "; to let other hosts replace a failed guest, add them after the move")
	}
	return result, c.awaitReplacement(ctx, p, result, o, func(p *guestPair) (Progress, error) {
		if p.spec != nil && !slices.Contains(p.spec.BidderDIDs, host) {
			return Progress{}, errReverted
		}
		return replacementOf(p, func(cc *v1alpha1.ComputeContract) bool { return cc.Status.Winner == host })
	})
}

func (p *guestPair) confirmMove(ctx context.Context, host string, o *DataOptions) error {
	fate := "The new guest has an empty disk."
	if p.spec.Data != nil {
		if err := p.checkHandover(); err != nil {
			return err
		}
		fate = "Only " + p.paths() + " is moved, and the user data runs again."
	}
	if !p.running() {
		return nil
	}
	if p.spec.Data == nil {
		o.Warn(p.String() + " declares no data, so its disk is not moved: the new guest starts with an empty disk")
	}
	return o.confirm(ctx, "This replaces the guest of %s with a guest at %s. %s", p, host, fate)
}

// awaitReplacement is like awaitResult, for an edit that requires a new guest.
func (c *Client) awaitReplacement(ctx context.Context, p *guestPair, result *DataResult, o *DataOptions, check func(*guestPair) (Progress, error)) error {
	if !p.wantsGuest() {
		advice := "kubectl infra request " + p.args()
		if p.Deployment.EndedError(p.Contract) != nil {
			advice = p.replaceAdvice()
		}
		o.Warn(fmt.Sprintf("%s has no guest, so the change applies to its next guest; to get one, run: %s", p, advice))
		return nil
	}
	if p.running() && p.current.Annotations[v1alpha1.AnnotationAbortedMove] != "" { // An aborted move restarts only on request.
		if err := o.instruct(ctx, p.current, v1alpha1.AnnotationAbortedMove, ""); err != nil {
			return err
		}
	}
	err := c.awaitResult(ctx, p.Contract, result, o, check)
	if err == nil || errors.Is(err, errReverted) || errors.Is(err, errNoSuchBackup) || IsAbsent(err) {
		return err
	}
	return fmt.Errorf("%w\nThe change of the contract is saved, and the controllers keep trying.\n"+
		"  To follow it: kubectl infra tree %s\n  To cancel it: kubectl infra move %s --abort", err, p.Deployment.Arg(), p.args())
}

// awaitResult waits until an edit has taken effect, if the options ask for that. It records the
// outcome in the result.
func (c *Client) awaitResult(ctx context.Context, contract string, result *DataResult, o *DataOptions, check func(*guestPair) (Progress, error)) error {
	if !o.Wait || o.isDryRun() {
		return nil
	}
	last, err := c.follow(ctx, DeclaredGuest{result.Deployment, contract}, o, check)
	if err == nil {
		result.Deployment, result.Completed = last.Deployment, true
	}
	return err
}

// AbortMove cancels the replacement of a contract's guest, and lets the old guest continue. It
// reverts the fields that caused the replacement to the values with which the old guest was requested.
func (c *Client) AbortMove(ctx context.Context, g DeclaredGuest, o *DataOptions) (*DataResult, error) {
	p, err := o.Contracts.declaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	if !p.running() {
		return nil, fmt.Errorf("%s has no old guest that could continue, so nothing was changed: see kubectl infra tree %s", g, g.Deployment.Arg())
	}
	edited, fields := p.reverted()
	if p.next == nil && len(fields) == 0 {
		return nil, fmt.Errorf("no move of %s is in progress; to return after a completed move, run kubectl infra move %s --to HOST", g, g.args())
	}
	if p.next != nil && p.next.Spec.DataRole != v1alpha1.DataStandby {
		o.Warn("the old guest continues with its own data, so everything that was written in the new guest is lost, unless a backup contains it")
	}
	reverts := ""
	if len(fields) > 0 {
		reverts = " It reverts " + strings.Join(fields, ", ") + " in the contract."
	}
	if err := o.confirm(ctx, "This ends the new guest of %s, whose writes are lost.%s", g, reverts); err != nil {
		return nil, err
	}
	// The annotation comes first. The new guest can become Active at any moment, and an edit does not stop it then.
	if p.next != nil && p.current.Spec.Data != nil {
		if err := o.instruct(ctx, p.current, v1alpha1.AnnotationAbortMove, p.next.Name); err != nil {
			return nil, err
		}
	}
	result, err := c.editContract(ctx, g, edited, o)
	if err != nil {
		return nil, fmt.Errorf("the contract was not reverted, so run the command again: %w", err)
	}
	if len(fields) > 0 {
		o.Warn("reverted " + strings.Join(fields, ", ") + " to the values of the old guest; if you have a manifest, revert it too")
	}
	result.Changed = true
	return result, c.awaitResult(ctx, g.Contract, result, o, func(now *guestPair) (Progress, error) { return abortOf(now, p) })
}

// abortOf describes an aborted move. The second argument is the state before the abort.
func abortOf(p, before *guestPair) (Progress, error) {
	old := p.current
	switch d := p.Deployment; {
	case !p.running() || old.UID != before.current.UID:
		return Progress{}, fmt.Errorf("the old guest ended before the move was aborted: see kubectl infra tree %s", d.Arg())
	case d.Status.ObservedGeneration < d.Meta.Generation:
		return Progress{Step: "Waiting for the controller"}, nil
	case p.next != nil || old.Spec.DataRole == v1alpha1.DataFenced:
		return Progress{Step: "Stopping the new guest"}, nil
	case compute.Data(old).FinalBackup == "" && !compute.MayBeFenced(old):
		return Progress{ready: true}, nil
	}
	if c := dataProblem(old.Status.Conditions); c != nil && compute.Data(old).Progress == nil {
		return blocked(c.Message), nil
	}
	return Progress{Step: "Continuing the old guest"}, nil
}

// reverted returns the contract without the edits that require a new guest, and the names of the
// fields that differ.
func (p *guestPair) reverted() (c *v1alpha1.Contract, fields []string) {
	c = p.spec.DeepCopy()
	old, host := p.current.Spec.DeepCopy(), p.current.Status.Winner
	if slices.Contains(c.DenyBidderDIDs, host) {
		revert(&fields, "denyBidderDids", &c.DenyBidderDIDs, slices.DeleteFunc(slices.Clone(c.DenyBidderDIDs), func(did string) bool { return did == host }))
	}
	if len(c.BidderDIDs) > 0 && !slices.Contains(c.BidderDIDs, host) {
		revert(&fields, "bidderDids", &c.BidderDIDs, slices.DeleteFunc(old.BidderDIDs, func(did string) bool { return slices.Contains(c.DenyBidderDIDs, did) }))
	}
	if c.Data != nil && c.Data.From != "" && (compute.Data(p.current).PendingFrom == c.Data.From || !slices.Contains(compute.Data(p.current).AppliedFrom, c.Data.From)) {
		revert(&fields, "data.from", &c.Data.From, "")
	}
	now := &v1alpha1.ComputeContractSpec{
		VMName: c.VMName, SSHAuthorizedKeys: c.SSHAuthorizedKeys, UserData: c.UserData, Image: c.Image, Resources: c.Resources, Ports: c.Ports, SecretsRef: old.SecretsRef,
	}
	if baseline := p.current.Annotations[v1alpha1.AnnotationBaseline]; baseline != "" && !now.NeedsNewGuest(baseline, "") {
		return c, fields // The spec of an adopted guest can differ from a contract that nobody has edited.
	}
	revert(&fields, "resources", &c.Resources, old.Resources)
	revert(&fields, "image", &c.Image, old.Image)
	revert(&fields, "ports", &c.Ports, old.Ports)
	if !compute.Adopted(p.current) { // The ComputeContract of an adopted guest may lack these fields.
		revert(&fields, "vmName", &c.VMName, old.VMName)
		revert(&fields, "sshAuthorizedKeys", &c.SSHAuthorizedKeys, old.SSHAuthorizedKeys)
		revert(&fields, "userData", &c.UserData, old.UserData)
	}
	return c, fields
}

// revert sets a field, and appends the field's name to a list if the value has changed.
func revert[T any](changed *[]string, name string, field *T, value T) {
	if !equality.Semantic.DeepEqual(*field, value) {
		*field, *changed = value, append(*changed, name)
	}
}
