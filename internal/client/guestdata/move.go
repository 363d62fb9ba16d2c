package guestdata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// requireReplace returns an error unless an edit of the contract replaces its guest.
func requireReplace(p *client.GuestPair) error {
	if p.Spec.Replace == v1alpha1.ReplaceOnChange {
		return nil
	}
	return fmt.Errorf("%s does not have replace: OnChange, so nothing was changed; to allow a new guest, run:\n  "+
		`kubectl patch %s %s -p '{"spec":{"contracts":[{"name":%q,"replace":"OnChange"}]}}'`, p, p.Deployment.Kind.Singular, p.Deployment.Name, p.Contract)
}

// checkHandover returns an error if the contract's data cannot be passed to a new guest now.
func checkHandover(p *client.GuestPair) error {
	if err := p.RequireData(); err != nil || !p.Running() || compute.MovesWhileOff(p.Current) {
		return err
	}
	if err := p.Unavailable(p.Current); err != nil {
		return fmt.Errorf("nothing was changed, because the old guest must take a final backup: %w", err)
	}
	return nil
}

func paths(p *client.GuestPair) string { return printable.Line(strings.Join(p.Spec.Data.Paths, ", ")) }

// unchecked returns a sentence to append to a confirmation if no check guards the move of the
// contract's data, and otherwise "".
func unchecked(p *client.GuestPair) string {
	if p.Spec.Data == nil || slices.ContainsFunc(p.Deployment.Spec.Checks, func(c v1alpha1.Check) bool { return c.Contract == p.Contract }) {
		return ""
	}
	return " The contract has no check in spec.checks, so the old guest ends even if a service does not work in the new one."
}

// Move replaces a contract's guest with a guest at the host that has the given DID. It makes that
// host the contract's only bidder.
func Move(ctx context.Context, c *client.Client, g client.DeclaredGuest, host string, o *client.DataOptions) (*client.DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	there := p.Running() && p.Current.Status.Winner == host
	switch err := requireReplace(p); {
	case err != nil:
		return nil, err
	case slices.Contains(p.Spec.DenyBidderDIDs, host):
		return nil, fmt.Errorf("%s excludes the host %s, so nothing was changed: remove the host from denyBidderDids first", g, host)
	case there && p.Next != nil:
		return nil, fmt.Errorf("the old guest of %s runs at that host, but a move is in progress: to cancel it, run kubectl infra move %s --abort", g, g.Args())
	case there && (len(p.Spec.BidderDIDs) == 0 || slices.Contains(p.Spec.BidderDIDs, host)):
		return &client.DataResult{Deployment: g.Deployment, Completed: true}, nil
	}
	if err := checkStopFirst(p, o); err != nil {
		return nil, err
	}
	edited := p.Spec.DeepCopy()
	edited.BidderDIDs = []string{host}
	if !there && !slices.Equal(p.Spec.BidderDIDs, edited.BidderDIDs) {
		if err := o.Contracts.CheckAccount(ctx, p.Current); err != nil {
			return nil, err
		}
		if err := checkOwnDisk(ctx, c, edited, dataToMove(p), o); err != nil {
			return nil, err
		}
		if err := confirmMove(ctx, p, host, o); err != nil {
			return nil, err
		}
	}
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	if result.Changed {
		o.Warn("bidderDids now lists only " + host + "; to let other hosts replace a failed guest, add them after the move")
	}
	return result, awaitReplacement(ctx, c, p, result, o, whileSpec(client.UntilReplaced, func(c *v1alpha1.Contract) bool { return slices.Contains(c.BidderDIDs, host) }))
}

// whileSpec extends a check, so that it fails if somebody takes the command's edit back.
func whileSpec(check client.Check, hasEdit func(*v1alpha1.Contract) bool) client.Check {
	return func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		if !hasEdit(e.Deployment.Declared(e.Contract)) {
			return client.Progress{}, errReverted
		}
		return check(ctx, e)
	}
}

func confirmMove(ctx context.Context, p *client.GuestPair, host string, o *client.DataOptions) error {
	fate := "The new guest has an empty disk."
	if p.Spec.Data != nil {
		if err := checkHandover(p); err != nil {
			return err
		}
		fate = "Only the data in " + paths(p) + " is moved, and the user data runs again."
	}
	if !p.Running() {
		return nil
	}
	if p.Spec.Data == nil {
		o.Warn(p.String() + " declares no data, so its disk is not moved: the new guest starts with an empty disk")
	}
	return confirmHandover(ctx, o, p, "This replaces the guest of %s with a guest at %s. %s", p, host, fate+unchecked(p))
}

// awaitReplacement is like awaitResult, for an edit that requires a new guest.
func awaitReplacement(ctx context.Context, c *client.Client, p *client.GuestPair, result *client.DataResult, o *client.DataOptions, check client.Check) error {
	if !p.WantsGuest() {
		advice := "kubectl infra request " + p.Args()
		if client.EndedError(p.Deployment, p.Contract) != nil {
			advice = p.ReplaceAdvice()
		}
		o.Warn(fmt.Sprintf("%s has no guest, so the change applies to its next guest; to get one, run: %s", p, advice))
		return nil
	}
	if p.Running() && p.Current.Annotations[v1alpha1.AnnotationAbortedMove] != "" { // An aborted move restarts only on request.
		if err := o.Instruct(ctx, p.Current, v1alpha1.AnnotationAbortedMove, ""); err != nil {
			return err
		}
	}
	// The instructions require a replacement, so the command waits for one in any case.
	s, following := &steering{DataOptions: o}, *o
	if p.Running() {
		following.Wait = o.Wait || o.StopFirst || o.Force
	}
	var serving *v1alpha1.ComputeContract
	err := awaitResult(ctx, c, p.Contract, result, &following, client.Requested(func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		progress, err := check(ctx, e)
		if err != nil {
			return progress, err
		}
		now, err := o.Contracts.Pair(ctx, e.DeclaredGuest)
		if err != nil {
			return progress, err
		}
		serving = now.Current
		progress, err = s.steer(ctx, e, now, progress)
		progress.Ready = progress.Ready || !o.Wait && s.instructed != ""
		return progress, err
	}))
	result.Completed = result.Completed && o.Wait
	if gap := compute.RestoreGap(serving); result.Completed && gap != "" {
		o.Warn(gap)
	}
	if changes := changedPorts(p.DeclaredGuest, p.Current, serving); changes != "" {
		o.Warn(changes)
	}
	if err == nil || errors.Is(err, errReverted) || errors.Is(err, errNoSuchBackup) || client.IsAbsent(err) {
		return err
	}
	return fmt.Errorf("%w\nThe change of the contract is saved, and the controllers keep trying.\n"+
		"  To follow it: kubectl infra tree %s\n  To cancel it: kubectl infra move %s --abort", err, p.Deployment.Arg(), p.Args())
}

// awaitResult waits until an edit has taken effect, if the options ask for that. It records the
// outcome in the result.
func awaitResult(ctx context.Context, c *client.Client, contract string, result *client.DataResult, o *client.DataOptions, check client.Check) error {
	if !o.Wait || o.IsDryRun() {
		return nil
	}
	last, err := c.AwaitEntry(ctx, client.DeclaredGuest{Deployment: result.Deployment, Contract: contract}, o, check)
	if err == nil {
		result.Deployment, result.Completed = last, true
	}
	return err
}

// AbortMove cancels the replacement of a contract's guest, and lets the old guest continue. It
// reverts the fields that caused the replacement to the values with which the old guest was requested.
func AbortMove(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) (*client.DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	if p.Remembered().Previous != nil && p.Spec.Data != nil {
		return returnToPrevious(ctx, c, p, o)
	}
	if !p.Running() {
		return nil, fmt.Errorf("%s has no old guest that could continue, so nothing was changed: see kubectl infra tree %s", g, g.Deployment.Arg())
	}
	edited, fields := reverted(p)
	// The entry outlives a ComputeContract that was deleted by hand.
	next := find.First(g.Deployment.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.Contract == g.Contract && !r.Superseded })
	if next.UID == "" && len(fields) == 0 {
		return nil, fmt.Errorf("no move of %s is in progress; to return after a completed move, run kubectl infra move %s --to HOST", g, g.Args())
	}
	if p.Next != nil && p.Next.Spec.DataRole != v1alpha1.DataStandby {
		o.Warn("the old guest continues with its own data, so everything that was written in the new guest is lost, unless a backup contains it")
	}
	reverts := ""
	if len(fields) > 0 {
		reverts = " It reverts " + strings.Join(fields, ", ") + " in the contract."
	}
	private := privateScripts(p, edited, compute.ScriptsPublished(p.Current, p.Deployment.Spec.Record != nil))
	if err := o.ConfirmChange(ctx, "This ends the new guest of %s, whose writes are lost.%s", g, reverts+unpublishes(p, private)); err != nil {
		return nil, err
	}
	// The annotation comes first. The new guest can become Active at any moment, and an edit does not stop it then.
	if next.UID != "" && p.Current.Spec.Data != nil {
		if err := instructAbort(ctx, o, p.Current, next); err != nil {
			return nil, err
		}
	}
	result, err := c.RevertContract(ctx, g, edited, private, o)
	if err != nil {
		return nil, fmt.Errorf("the contract was not reverted, so run the command again: %w", err)
	}
	warnReverted(o, p, result, fields)
	result.Changed = true
	hadFailed := compute.Reason(p.Current, v1alpha1.ConditionConfigured) == v1alpha1.ReasonUserDataFailed
	return result, awaitResult(ctx, c, g.Contract, result, o, untilResumed(p.Current.UID, hadFailed))
}

func instructAbort(ctx context.Context, o *client.DataOptions, old *v1alpha1.ComputeContract, next v1alpha1.ContractRequest) error {
	if compute.MoveForced(old, next.UID) && !o.Force { // A forced rollback does not force its abort.
		if err := o.Instruct(ctx, old, v1alpha1.AnnotationForceMove, ""); err != nil {
			return err
		}
	}
	if err := o.Instruct(ctx, old, v1alpha1.AnnotationAbortMove, next.ComputeContract); err != nil || !o.Force {
		return err
	}
	return o.Instruct(ctx, old, v1alpha1.AnnotationForceMove, string(next.UID))
}

// untilResumed waits until the old guest of an aborted move continues, passes its checks and listens on its ports.
// If hadFailed is true, the failure of that guest's user data is no result of the move.
func untilResumed(old types.UID, hadFailed bool) client.Check {
	return func(_ context.Context, e *client.Entry) (client.Progress, error) {
		failure := func(patience time.Duration, advice string) (client.Progress, error) {
			p := client.Blocked("the old guest continues, but " + e.Status.Message + advice)
			p.Patience = patience
			return p, nil
		}
		switch g := e.Status; {
		case e.Request().UID != old || !e.Deployment.HasGuest(e.Contract):
			return client.Progress{}, fmt.Errorf("the old guest ended before the move was aborted: see kubectl infra tree %s", e.Deployment.Arg())
		case e.HasSuccessor() && g.Cause == v1alpha1.ReasonMoveFailed: // The controller has not seen the abort yet.
			return client.Progress{Step: fault.Steps[v1alpha1.StepAborting]}, nil
		case !e.HasSuccessor() && g.Cause == v1alpha1.ReasonMoveAborted && e.At(v1alpha1.StepResuming):
			return client.Progress{Step: fault.Steps[g.Step]}, nil
		case e.HasSuccessor() || e.At(v1alpha1.StepResuming):
			return e.Until(false), nil
		case g.State == v1alpha1.GuestUserDataFailed && !hadFailed:
			return failure(0, "; it does not run again: see kubectl infra logs "+e.Args())
		case e.At(v1alpha1.StepChecking) && g.Cause == v1alpha1.ReasonCheckFailed:
			return failure(fault.PortsPatience, "; "+compute.MessageResumed)
		case e.At(v1alpha1.StepChecking):
			return failure(fault.Patience, "; "+compute.MessageResumed)
		case g.Obstacle == v1alpha1.ReasonPortsMissing:
			return failure(fault.PortsPatience, "")
		}
		// Any other step, such as a brief change of the power state, can hide those above.
		return client.Progress{Step: fault.Steps[e.Status.Step], Ready: e.At("", v1alpha1.StepConfiguring)}, nil
	}
}

// reverted returns the contract without the edits that require a new guest, and the names of the
// fields that differ.
func reverted(p *client.GuestPair) (c *v1alpha1.Contract, fields []string) {
	c = p.Spec.DeepCopy()
	old := compute.AsPrevious(p.Current, p.Spec)
	fields = revertHosts(c, old)
	if c.Data.RestoreKey() != "" && !hasApplied(p.Current, c.Data) {
		revert(&fields, "data.from", &c.Data.From, "")
		c.Data.RestoreToken = ""
	}
	if compute.WrongPlatform(c.GuestSpec(), p.Current) {
		revert(&fields, "architecture", &c.Architecture, p.Current.Spec.Architecture)
		revert(&fields, "isolation", &c.Isolation, p.Current.Spec.Isolation)
	}
	now := c.GuestSpec()
	now.SecretsRef = p.Current.Spec.SecretsRef
	if baseline := p.Current.Annotations[v1alpha1.AnnotationBaseline]; baseline != "" && !now.NeedsNewGuest(baseline, "") {
		return c, fields // The spec of an adopted guest can differ from a contract that nobody has edited.
	}
	return c, append(fields, revertGuest(c, old)...)
}

// revertHosts lets a contract accept the host of an earlier guest. It returns the fields that it has changed.
func revertHosts(c *v1alpha1.Contract, old *v1alpha1.PreviousGuest) (fields []string) {
	if slices.Contains(c.DenyBidderDIDs, old.Host) {
		revert(&fields, "denyBidderDids", &c.DenyBidderDIDs, slices.DeleteFunc(slices.Clone(c.DenyBidderDIDs), func(did string) bool { return did == old.Host }))
	}
	if len(c.BidderDIDs) > 0 && !slices.Contains(c.BidderDIDs, old.Host) {
		revert(&fields, "bidderDids", &c.BidderDIDs, slices.DeleteFunc(slices.Clone(old.BidderDIDs), func(did string) bool { return slices.Contains(c.DenyBidderDIDs, did) }))
	}
	return fields
}

// revertGuest is like revertHosts, for the fields that describe the guest.
func revertGuest(c *v1alpha1.Contract, old *v1alpha1.PreviousGuest) (fields []string) {
	revert(&fields, "resources", &c.Resources, old.Resources)
	revert(&fields, "image", &c.Image, old.Image)
	revert(&fields, "ports", &c.Ports, old.Ports)
	revert(&fields, "vmName", &c.VMName, old.VMName)
	// An abort never restores a key.
	kept := slices.DeleteFunc(slices.Clone(old.SSHAuthorizedKeys), func(key string) bool { return !slices.Contains(c.SSHAuthorizedKeys, key) })
	revert(&fields, "sshAuthorizedKeys", &c.SSHAuthorizedKeys, kept)
	revert(&fields, "userData", &c.UserData, old.UserData)
	if c.Data != nil {
		revert(&fields, "data.prepare", &c.Data.Prepare, old.Prepare)
	}
	return fields
}

// revert sets a field, and appends the field's name to a list if the value has changed.
func revert[T any](changed *[]string, name string, field *T, value T) {
	if !equality.Semantic.DeepEqual(*field, value) {
		*field, *changed = value, append(*changed, name)
	}
}
