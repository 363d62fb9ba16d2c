package client

import (
	"cmp"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// blockedPatience is how long a wait tolerates an obstacle that requires the user's action. A
// condition can describe an earlier attempt, so the controllers get this time to update it.
const blockedPatience = 5 * time.Second

// Progress describes how far an operation has come. An Obstacle is shown instead of the Step.
type Progress struct {
	// Step is a message such as "Waiting for bids".
	Step string
	// Obstacle explains what delays the operation. Brief obstacles are normal.
	Obstacle string
	// Bytes and TotalBytes measure a transfer of data. TotalBytes is zero if it is unknown.
	Bytes, TotalBytes int64
	// Ready is true if the wait is over. Blocked is true if the obstacle requires the user's action.
	Ready, Blocked bool
	// Patience is how long the operation may stay Blocked.
	Patience time.Duration

	// These fields repeat those of the entry in status.states.
	cause, message string
}

// Blocked returns the progress of an operation that cannot continue until the user acts.
func Blocked(message string) Progress {
	return Progress{Obstacle: printable.Line(message), Blocked: true, Patience: blockedPatience}
}

// ProgressOf describes an entry of status.states to a command that waits for the contract to reach its spec.
func ProgressOf(g *v1alpha1.GuestStatus) Progress {
	var p Progress
	message := printable.Line(g.Message)
	switch course := fault.CauseNamed(g.Cause).Course; {
	case g.Verdict == v1alpha1.VerdictReached:
		p.Ready = true
	case course == fault.Final:
		p.Obstacle, p.Blocked = message, true
	case g.Verdict == v1alpha1.VerdictFailed, course == fault.NeedsUser:
		p = Blocked(message)
	case course != fault.Normal:
		p.Obstacle = message
	}
	p.Step, p.cause, p.message = fault.Steps[g.Step], g.Cause, message
	return p
}

// withAdvice adds the remedy for a controller that does not answer. A healthy wait also passes that state.
func (p Progress) withAdvice() Progress {
	if p.cause == model.ReasonNotObserved && p.Obstacle != "" {
		remedy := fault.CauseNamed(p.cause).Remedy
		p.Obstacle += "; " + strings.ToLower(remedy[:1]) + remedy[1:]
	}
	return p
}

// String says what the operation is waiting for.
func (p Progress) String() string {
	return cmp.Or(p.Obstacle, p.message, p.Step, "the controllers have not reported a step")
}

// TransferOf describes the transfer that is running for a guest, which may be nil. The boolean is false if there is none.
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
