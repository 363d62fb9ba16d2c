package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// blockedTimeout is how long a wait tolerates an obstacle that requires the user's action. A
// condition can describe an earlier attempt, so the controllers get this time to update it.
const blockedTimeout = 5 * time.Second

// Blocked returns the progress of an operation that cannot continue until the user acts.
func Blocked(message string) Progress {
	return Progress{Obstacle: printable.Line(message), Blocked: true}
}

// Poll calls a function until it returns true or an error, or until ctx ends. The function's context
// has no deadline. Otherwise client-go's rate limiter would fail a request shortly before the
// deadline, and the caller could not recognize that error as a timeout.
func Poll(ctx context.Context, interval time.Duration, done wait.ConditionWithContextFunc) error {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	if err := wait.PollUntilContextCancel(requests, interval, true, done); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// FollowGuest polls a contract and its ComputeContracts until the operation is complete or has failed.
// The function "check" describes the operation's progress. FollowGuest returns the last state that it read.
func (c *Client) FollowGuest(ctx context.Context, g DeclaredGuest, o *DataOptions, check func(*GuestPair) (Progress, error)) (p *GuestPair, err error) {
	var last Progress
	var since time.Time
	err = Poll(ctx, ContractPollInterval, func(ctx context.Context) (bool, error) {
		var now Progress
		read, err := c.CachedPair(ctx, g, o.Contracts)
		switch {
		case ctx.Err() != nil:
			return false, ctx.Err()
		case IsOutage(err):
			now, err = Progress{Obstacle: "the API server is unavailable"}, nil
		case err == nil && read.Deployment.Meta.Generation >= g.Deployment.Meta.Generation:
			p = read
			now, err = check(p)
		}
		if err != nil || now.Ready {
			return err == nil, err
		}
		if !now.Blocked || !last.Blocked {
			since = time.Now()
		}
		last = now
		if now.Blocked && time.Since(since) >= cmp.Or(now.patience, c.blockedTimeout, blockedTimeout) {
			return false, errors.New(now.Obstacle)
		}
		o.Report(now)
		return false, nil
	})
	if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		err = fmt.Errorf("timed out: %s", cmp.Or(last.Obstacle, last.Step, "the API server has not answered"))
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("the command was interrupted, but the operation continues")
	}
	return p, err
}

// CachedPair reads the deployment from the server's cache, so that polling sends no request to the PDS.
func (c *Client) CachedPair(ctx context.Context, g DeclaredGuest, contracts *Client) (*GuestPair, error) {
	d := g.Deployment
	obj := d.Kind.New()
	err := c.read(d.Kind).Name(d.Name).Param("resourceVersion", "0").Do(ctx).Into(obj)
	if IsAbsent(err) || err == nil && view.AsDeployment(obj).Meta.UID != d.Meta.UID { // The cache may not have a new object yet.
		obj, err = c.Get(ctx, d.Target)
	}
	if err != nil {
		return nil, err
	}
	if g.Deployment = view.AsDeployment(obj); g.Deployment.Meta.UID != d.Meta.UID {
		return nil, fmt.Errorf("%s was deleted and created again", d.Describe())
	}
	return contracts.Pair(ctx, g)
}

// TransferOf describes the transfer that is running for a guest. The boolean is false if there is none.
func TransferOf(cc *v1alpha1.ComputeContract) (Progress, bool) {
	t := compute.Data(cc).Progress
	if t == nil {
		return Progress{}, false
	}
	step := "Backing up the data"
	switch {
	case t.Operation == v1alpha1.OperationRestore:
		step = "Restoring the data"
	case t.Operation == v1alpha1.OperationCopy:
		step = "Copying the backup"
	case cc.Spec.DataRole == v1alpha1.DataFenced || cc.Spec.Release:
		step = "Taking the final backup"
	}
	return Progress{Step: step, Bytes: t.Bytes, TotalBytes: t.TotalBytes}, true
}

// StepBackupStart describes a guest that runs only for its last backup.
const StepBackupStart = "Running the guest for its last backup"

// Unavailable returns an error if the requester cannot reach a guest to back it up.
func (g DeclaredGuest) Unavailable(cc *v1alpha1.ComputeContract) error {
	switch {
	case compute.Stopped(cc) && compute.Reason(cc, v1alpha1.ConditionGuestStopped) == v1alpha1.ReasonSuspended:
		return fmt.Errorf("only a running guest can be backed up: %w", StoppedError(cc))
	case compute.Stopped(cc):
		return fmt.Errorf("only a running guest can be backed up, so run `kubectl infra start %s` first: the guest is stopped", g.Args())
	case compute.Unreachable(cc):
		return fmt.Errorf("the guest does not answer SSH, so it cannot be backed up: run `kubectl infra restart %s`; to give up the changes "+
			"since the last backup, run `kubectl infra stage %[1]s --skip-backup`, and request the contract again", g.Args())
	}
	return nil
}

// StartOf describes a new guest until it has its data, has applied its user data and passes its checks.
func StartOf(cc *v1alpha1.ComputeContract) (Progress, error) {
	conditions := cc.Status.Conditions
	configured := meta.FindStatusCondition(conditions, v1alpha1.ConditionConfigured)
	exists := view.GuestExists(cc)
	lacksData := cc.Spec.Data != nil && !compute.Claimed(cc)
	transfer, transferring := TransferOf(cc)
	switch failure := compute.DataFailure(conditions, v1alpha1.ConditionRestored); {
	case configured != nil && configured.Status == metav1.ConditionFalse && cc.Status.HeldAt != nil:
		return Progress{}, fmt.Errorf("the new guest's user data failed: %s", printable.Line(configured.Message))
	case cc.Status.Phase.Finished() || cc.Spec.Release:
		return Blocked("the new guest has failed or ended: " + cmp.Or(cc.Status.Message, "it was released")), nil
	case !exists && cc.Status.Winner != "":
		return Progress{Step: "A bidder is starting the new guest"}, nil
	case !exists && failure != nil: // No guest is rented until the storage can be read.
		return Blocked(failure.Message), nil
	case !exists:
		return BiddingOf(cc), nil
	case lacksData && transferring:
		return transfer, nil
	case lacksData && failure != nil:
		return Blocked(failure.Message), nil
	case lacksData && cc.Spec.Prepare != "" && !compute.Data(cc).Prepared:
		return Progress{Step: "Running data.prepare"}, nil
	case lacksData:
		return Progress{Step: "Waiting for the data"}, nil
	case cc.Status.Phase != v1alpha1.ComputeHeld, configured != nil && configured.Status == metav1.ConditionUnknown:
		return Progress{Step: "Applying the user data"}, nil
	}
	if c := compute.Health(cc); c != nil && c.Status != metav1.ConditionTrue && !compute.StoppedOrStopping(cc) {
		return awaitingChecks(c.Message), nil
	}
	return Progress{Ready: true}, nil
}

// BiddingOf describes a request that no bidder has won.
func BiddingOf(cc *v1alpha1.ComputeContract) Progress {
	conditions := cc.Status.Conditions
	if c := meta.FindStatusCondition(conditions, v1alpha1.ConditionBidderFound); c != nil && compute.NobodyCanBid(cc) {
		return Blocked(c.Message)
	}
	if problems := Problems(conditions); len(problems) > 0 && problems[0].Message != "" {
		return Progress{Obstacle: printable.Line(problems[0].Message)}
	}
	return Progress{Step: "Waiting for bids"}
}

// ReplacementOf describes the replacement of a contract's guest. The function "wanted" reports
// whether a ComputeContract has the guest that the caller waits for.
func ReplacementOf(p *GuestPair, wanted func(*v1alpha1.ComputeContract) bool) (Progress, error) {
	d := p.Deployment
	switch {
	case !p.WantsGuest():
		return Progress{}, fmt.Errorf("%s was staged, released or deleted in the meantime", p)
	case d.Status.ObservedGeneration < d.Meta.Generation:
		return Progress{Step: "Waiting for the controller"}, nil
	case meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionOnHold):
		return Blocked(d.ConditionMessage(v1alpha1.ConditionOnHold)), nil
	case p.Deployment.MoveProblem(p.Contract) != "":
		return Blocked(p.Deployment.MoveProblem(p.Contract)), nil
	case p.Next != nil:
		return handoverOf(p)
	case p.Running() && wanted(p.Current):
		return p.progressOfSuccessor()
	case p.Current != nil && !p.Current.Spec.Release && (p.Current.Status.HeldAt == nil || p.Current.Spec.Data != nil && !compute.Claimed(p.Current)):
		return StartOf(p.Current) // The contract has no old guest.
	case EndedError(d, p.Contract) != nil:
		return Blocked(EndedError(d, p.Contract).Error()), nil //nolint:nilerr // the error is the reason for the wait
	}
	for _, kind := range []string{v1alpha1.ConditionSecretsAgreed, v1alpha1.ConditionExecuting, v1alpha1.ConditionContractsAdmitted} {
		if meta.IsStatusConditionFalse(d.Status.Conditions, kind) {
			return Blocked(d.ConditionMessage(kind)), nil
		}
	}
	if transfer, ok := TransferOf(p.Current); ok {
		return transfer, nil
	}
	if slices.ContainsFunc(slices.Concat(d.Status.Requests, d.Status.Replacements), func(r v1alpha1.ContractRequest) bool {
		return r.Contract == p.Contract && r.Superseded
	}) {
		return Progress{Step: "Waiting for an earlier guest to end"}, nil
	}
	return Progress{Step: "Requesting the new guest"}, nil
}

// progressOfSuccessor describes a new guest that has taken over. It may not work yet if the old guest has ended first.
func (p *GuestPair) progressOfSuccessor() (Progress, error) {
	switch stops := p.Spec.PowerState == v1alpha1.PowerStopped && !compute.Stopped(p.Current); {
	case p.Remembered().Previous == nil && stops:
		return Progress{Step: "Stopping the new guest"}, nil
	case p.Remembered().Previous == nil:
		return Progress{Ready: true}, nil
	}
	start, err := StartOf(p.Current)
	if start.Ready {
		start = Progress{Step: "Switching to the new guest"}
	}
	return start, err
}

// handoverOf describes a contract that has an old and a new guest.
func handoverOf(p *GuestPair) (Progress, error) {
	start, err := StartOf(p.Next)
	if err != nil || start.Blocked || start.Bytes > 0 || !view.GuestExists(p.Next) {
		return start, err
	}
	if start.Ready {
		return Progress{Step: "Switching to the new guest"}, nil
	}
	if p.Next.Spec.DataRole != v1alpha1.DataStandby || !p.Running() {
		return start, nil
	}
	return p.ProgressOfOldGuest(start), nil
}

// ProgressOfOldGuest describes the backups of a move. It returns its argument if there is nothing to report.
func (p *GuestPair) ProgressOfOldGuest(otherwise Progress) Progress {
	if transfer, ok := TransferOf(p.Current); ok {
		return transfer
	}
	old := compute.Data(p.Current)
	switch err := p.Unavailable(p.Current); {
	case old.FinalBackupFailed && !compute.Silent(p.Current):
		return Progress{Obstacle: "the old guest may still serve until its host has stopped it; --force continues without that"}
	case old.FinalBackupFailed:
		return Progress{Obstacle: "the final backup of the old guest has failed, and the restore continues without it"}
	case old.PendingFrom != "": // A rollback does not depend on the old guest.
		return otherwise
	case compute.StartedForBackup(p.Current) && old.FinalBackup == "":
		return Progress{Step: StepBackupStart}
	case compute.StoppedOrStopping(p.Current): // The deployment reports whether the move needs a start.
		return otherwise
	case err != nil:
		return Blocked(err.Error())
	}
	pending := old.FinalBackup == "" && (p.Current.Spec.DataRole == v1alpha1.DataFenced || old.ObservedRequest != string(p.Next.UID))
	if c := compute.DataFailure(p.Current.Status.Conditions, v1alpha1.ConditionBackedUp); c != nil && pending && !slices.Contains(passableReasons, c.Reason) {
		return Blocked("the old guest cannot be backed up: " + c.Message)
	}
	return otherwise
}

// passableReasons are the failures of BackedUp that do not keep the backup of a move from succeeding.
var passableReasons = []string{v1alpha1.ReasonOverdue, v1alpha1.ReasonLinkOutsidePaths}

// AwaitData waits until a new guest has received its data. It returns the restored backup's ID, or
// an empty string if the guest starts empty. It warns if the restore reports a possible loss of data.
func (c *Client) AwaitData(ctx context.Context, g DeclaredGuest, o *DataOptions) (id string, err error) {
	p, err := c.FollowGuest(ctx, g, o, func(p *GuestPair) (Progress, error) {
		switch request, err := progressOf(p.Deployment); {
		case compute.Claimed(p.Current):
			return Progress{Ready: true}, nil
		case err != nil:
			return request, err
		case p.Current == nil || !view.GuestExists(p.Current) && compute.DataFailure(p.Current.Status.Conditions, v1alpha1.ConditionRestored) == nil:
			request.Ready = false
			return request, nil
		}
		return StartOf(p.Current)
	})
	if err != nil || compute.Data(p.Current).Restored == v1alpha1.FromNone {
		return "", err
	}
	WarnOfRestore(p.Current, o.Warn)
	return compute.Data(p.Current).Restored, nil
}

// WarnOfRestore warns if a new guest lacks something that the restore should have brought.
func WarnOfRestore(cc *v1alpha1.ComputeContract, warn func(string)) {
	gaps := []string{v1alpha1.ReasonPathNotDeclared, v1alpha1.ReasonPredecessorLost, fault.ReasonBackupUnreadable}
	if c := compute.Condition(cc, v1alpha1.ConditionRestored, metav1.ConditionTrue); c != nil && slices.Contains(gaps, c.Reason) {
		warn(printable.Line(c.Message))
	}
}

// ResumeOf describes a guest that continues after its programs were ended, until its checks pass and its ports have returned.
func ResumeOf(cc *v1alpha1.ComputeContract) Progress {
	if compute.StoppedOrStopping(cc) {
		return Progress{Ready: true}
	}
	health, ports := compute.Health(cc), meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionPortsReturned)
	failed := func(cause string, patience time.Duration) Progress {
		return Progress{Obstacle: "the old guest continues, but " + printable.Line(cause), Blocked: true, patience: patience}
	}
	switch {
	case health != nil && health.Status == metav1.ConditionFalse:
		return failed("it does not pass its checks: "+health.Message+"; "+compute.MessageResumed, fault.PortsPatience)
	case ports != nil && ports.Status == metav1.ConditionFalse:
		return failed(ports.Message, fault.PortsPatience)
	case health != nil && health.Status != metav1.ConditionTrue:
		return failed("it does not pass its checks yet: "+health.Message+"; "+compute.MessageResumed, fault.Patience)
	case ports == nil && len(compute.ExpectedPorts(cc)) > 0:
		return Progress{Step: "Waiting for the old guest's ports"}
	}
	return Progress{Ready: true}
}
