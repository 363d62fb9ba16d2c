package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Entry is a contract's entry of status.states, in a version of its deployment that the controller has processed.
type Entry struct {
	DeclaredGuest
	Status v1alpha1.GuestStatus
}

// Progress describes the entry to a command that waits for the contract to reach its spec.
func (e *Entry) Progress() Progress { return ProgressOf(&e.Status) }

// Until is like Progress, but the caller decides whether the wait is over.
func (e *Entry) Until(done bool) Progress {
	p := e.Progress()
	p.Ready = done
	return p
}

// At reports whether the contract is at one of some steps.
func (e *Entry) At(steps ...v1alpha1.GuestStep) bool { return slices.Contains(steps, e.Status.Step) }

// Request returns the contract's entry of status.requests, or the zero value.
func (g DeclaredGuest) Request() v1alpha1.ContractRequest {
	return find.First(g.Deployment.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == g.Contract })
}

// HasSuccessor reports whether a second guest is meant to replace the contract's guest.
func (g DeclaredGuest) HasSuccessor() bool {
	return slices.ContainsFunc(g.Deployment.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.Contract == g.Contract && !r.Superseded })
}

// A Check says what a command waits for.
type Check func(ctx context.Context, e *Entry) (Progress, error)

// Requested extends a check, so that it fails once the contract is no longer meant to have a guest of this installation.
func Requested(check Check) Check {
	return func(ctx context.Context, e *Entry) (Progress, error) {
		switch c := e.Deployment.Declared(e.Contract); {
		case e.Deployment.Kind != Infras && (e.Status.State == v1alpha1.GuestEnded || e.Deployment.Meta.DeletionTimestamp != nil):
			return Progress{}, errors.New("the guest ended before it was ready: check that the user data does not power it off, and that --ttl is long enough")
		case c == nil || c.State != v1alpha1.ContractRequested || e.Deployment.Meta.DeletionTimestamp != nil:
			return Progress{}, fmt.Errorf("%s was staged, released or deleted before its guest was ready", e.DeclaredGuest)
		case e.Status.State == v1alpha1.GuestManagedElsewhere:
			return Blocked("this installation does not manage the guest: " + e.Status.Message), nil
		case e.Deployment.HasGuest(e.Contract) && e.Request().UID == "": // The phase comes from the record.
			return e.Until(false), nil
		}
		return check(ctx, e)
	}
}

// UntilReady waits until a contract has reached its spec. Unlike `wait`, it also waits for user data that runs for long.
func UntilReady(_ context.Context, e *Entry) (Progress, error) {
	return e.Until(e.Status.Verdict == v1alpha1.VerdictReached && e.Deployment.HasGuest(e.Contract) && !e.At(v1alpha1.StepConfiguring)), nil
}

// UntilServing waits until a contract has one guest, which has applied its user data and passes its checks. Unlike UntilReady, it
// accepts a guest that is off or lacks an edit.
func UntilServing(_ context.Context, e *Entry) (Progress, error) {
	settled := e.Deployment.HasGuest(e.Contract) && !e.HasSuccessor() && e.At("", v1alpha1.StepComparingPorts)
	p := e.Until(settled && e.Status.State != v1alpha1.GuestUserDataFailed)
	p.Blocked = p.Blocked && (e.Status.Cause != fault.ReasonChanged || settled)
	return p, nil
}

// UntilDeployed waits until a contract's guest has its data and its Secret.
func UntilDeployed(_ context.Context, e *Entry) (Progress, error) {
	return e.Until(e.Deployment.HasGuest(e.Contract)), nil
}

// TookOver reports whether the contract has one guest, which has the current spec.
func (e *Entry) TookOver() bool {
	return e.Deployment.HasGuest(e.Contract) && !e.Status.Outdated && !e.HasSuccessor() && !e.At(v1alpha1.StepFindingBackup)
}

// UntilReplaced waits until a guest of the current spec has taken over. If the old guest has ended first, the new one must also work.
func UntilReplaced(_ context.Context, e *Entry) (Progress, error) {
	return e.Until(e.TookOver() && e.Remembered().Previous == nil && !e.At(v1alpha1.StepChangingPower)), nil
}

// AwaitEntry waits until a check is Ready, and returns the last version of the deployment. The check sees only entries that
// answer the given version or a later one. The options need only Report. With Contracts, the progress shows transfers.
func (c *Client) AwaitEntry(ctx context.Context, g DeclaredGuest, o *DataOptions, check Check) (*Deployment, error) {
	d, last, err := c.await(ctx, g.Deployment, o.Report, func(ctx context.Context, d *Deployment, gone bool) (Progress, error) {
		e := &Entry{DeclaredGuest{d, g.Contract}, d.EntryOf(g.Contract)}
		switch {
		case gone:
			return Progress{}, notFound(d)
		case !d.Observed(g.Contract):
			return e.Until(false), nil
		}
		p, err := check(ctx, e)
		if err != nil || p.Ready {
			return p, err
		}
		return o.withTransfer(ctx, e, p), nil
	})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = &TimeoutError{last}
	case errors.Is(err, context.Canceled):
		err = errors.New("the command was interrupted, but the operation continues")
	}
	return d, err
}

// TimeoutError reports that an operation has not finished in time.
type TimeoutError struct{ Last Progress }

func (e *TimeoutError) Error() string { return "timed out: " + e.Last.String() }

// transferSteps are the steps during which data can be transferred.
var transferSteps = []v1alpha1.GuestStep{
	v1alpha1.StepRestoring, v1alpha1.StepStartingForBackup, v1alpha1.StepBackingUp, v1alpha1.StepResuming, v1alpha1.StepSwitching,
}

// withTransfer replaces the progress with the bytes of a running transfer, which the entry omits. That transfer can be the
// retry of one that has failed.
func (o *DataOptions) withTransfer(ctx context.Context, e *Entry, p Progress) Progress {
	if !e.At(transferSteps...) || p.Blocked && p.Patience == 0 {
		return p
	}
	if transfer, running := o.Transfer(ctx, e.DeclaredGuest); running {
		return transfer
	}
	return p
}

// Transfer describes the running transfer of one of a contract's guests. It ignores a guest that it cannot read.
func (o *DataOptions) Transfer(ctx context.Context, g DeclaredGuest) (transfer Progress, running bool) {
	if o.Contracts == nil {
		return transfer, false
	}
	p, err := o.Contracts.Pair(ctx, g)
	if err != nil {
		return transfer, false
	}
	if transfer, running = TransferOf(p.Next); running {
		return transfer, true
	}
	return TransferOf(p.Current)
}

// AwaitData waits until a new guest has received its data. It returns the restored backup's ID, or
// an empty string if the guest starts empty. It warns if the restore reports a possible loss of data.
func (c *Client) AwaitData(ctx context.Context, g DeclaredGuest, o *DataOptions) (id string, err error) {
	p, err := c.awaitPair(ctx, g, o, func(_ context.Context, e *Entry) (Progress, error) {
		return e.Until(e.Deployment.HasGuest(e.Contract) || e.At(v1alpha1.StepConfiguring)), nil
	})
	if err != nil || compute.Data(p.Current).Restored == v1alpha1.FromNone {
		return "", err
	}
	if gap := compute.RestoreGap(p.Current); gap != "" {
		o.Warn(gap)
	}
	return compute.Data(p.Current).Restored, nil
}

// storagePatience is how long AwaitService waits for a backup storage that has failed.
const storagePatience = 2 * time.Minute

// AwaitService waits until a contract's guest has its data and passes its checks, and returns its status.data.restored.
// The caller has just read the backup storage, so a failure of that storage is probably temporary.
func (c *Client) AwaitService(ctx context.Context, g DeclaredGuest, o *DataOptions) (string, error) {
	p, err := c.awaitPair(ctx, g, o, func(ctx context.Context, e *Entry) (Progress, error) {
		p, err := UntilServing(ctx, e)
		if e.Status.Cause == v1alpha1.ReasonStorageUnavailable {
			p.Patience = storagePatience
		}
		return p, err
	})
	if err != nil {
		return "", err
	}
	return compute.Data(p.Current).Restored, nil
}

// awaitPair waits for a requested contract, and then reads its ComputeContracts.
func (c *Client) awaitPair(ctx context.Context, g DeclaredGuest, o *DataOptions, check Check) (p *GuestPair, err error) {
	_, err = c.AwaitEntry(ctx, g, o, Requested(func(ctx context.Context, e *Entry) (Progress, error) {
		progress, err := check(ctx, e)
		if err == nil && progress.Ready {
			p, err = o.Contracts.Pair(ctx, e.DeclaredGuest)
		}
		return progress, err
	}))
	return p, err
}

// AwaitReady waits until one guest of a deployment is ready, whatever the state of the others.
func (c *Client) AwaitReady(ctx context.Context, g DeclaredGuest, o *DataOptions) (*Deployment, error) {
	d, err := c.AwaitEntry(ctx, g, o, Requested(UntilReady))
	if err == nil {
		o.Report(Progress{Step: "The guest is ready"})
	} else if line := c.offerFaultLine(ctx, d); line != "" {
		err = fmt.Errorf("%w%s", err, line)
	}
	return d, err
}
