package fault

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These causes are no reason of a ComputeContract's condition.
const (
	ReasonInProgress   = "InProgress"
	ReasonChanged      = "Changed"
	ReasonRetrying     = "Retrying"
	ReasonOver         = "Over"
	ReasonNotRequested = "NotRequested"
	ReasonJobFailed    = "JobFailed"
)

// Course tells a command that waits what to expect of a cause.
type Course int

const (
	// MayPass causes are shown, and the command keeps waiting unless the verdict is Failed.
	MayPass Course = iota
	// Normal causes are part of every operation, so the command shows the step instead.
	Normal
	// NeedsUser causes end every command except `wait`, whose pipeline can still supply what is missing.
	NeedsUser
	// Final causes are like NeedsUser, but never describe an earlier attempt, so the command ends at once.
	Final
)

// Cause is a row of the table for the fields cause and obstacle in status.states.
type Cause struct {
	Name string
	// Sentence introduces the details in a message. It is empty if they explain themselves.
	Sentence string
	Course   Course
	// Lasted completes the sentence "The contract … for ten minutes". It is set for the obstacles that then end `wait`.
	Lasted string
	// Problem has no severity if the cause is no problem, or if a condition reports it.
	Problem
}

// Causes is the table. A cause that it lacks may pass.
var Causes = []Cause{
	{Name: ReasonInProgress, Course: Normal},
	{Name: v1alpha1.ConditionMoving, Course: Normal},
	{Name: v1alpha1.ReasonReplacing, Course: Normal, Sentence: "waiting for the new guest"},
	{Name: v1alpha1.ReasonRestoring, Course: Normal},
	{Name: v1alpha1.ReasonUserDataRuns, Course: Normal},
	{Name: v1alpha1.ReasonPowerPending, Course: Normal},
	{Name: v1alpha1.ReasonBackingUp, Course: Normal},
	{Name: v1alpha1.ReasonDeleting, Course: Normal},
	{Name: v1alpha1.ReasonDeliveryPending, Sentence: "the guest is receiving its SSH keys"},
	{Name: v1alpha1.ReasonJobRunning, Sentence: "the job succeeds when the guest has powered off"},
	{Name: model.ReasonNotObserved, Problem: Problem{
		Severity: Critical, Remedy: "Check that infra-controller runs, with requester in --controllers (standalone: the section request)",
	}},

	{Name: v1alpha1.ReasonChecksPending, Sentence: "the guest does not pass its checks yet"},
	{Name: v1alpha1.ReasonCheckFailed, Sentence: "the guest does not pass its checks", Lasted: "has failed its checks"},
	{Name: v1alpha1.ReasonGuestUnreachable, Lasted: "has had an unreachable guest"},
	{Name: v1alpha1.ReasonConnectionFailed, Sentence: "the guest cannot use its connections", Lasted: "has been unable to use its connections"},
	{Name: v1alpha1.ReasonNotDelivered, Lasted: "has not accepted its SSH keys or connections"},

	{Name: v1alpha1.ReasonNoHost, Course: NeedsUser, Lasted: "has found no host"},
	{Name: v1alpha1.ReasonNobodyAsked, Course: NeedsUser},
	{Name: v1alpha1.ReasonSecretMissing, Course: NeedsUser, Sentence: "the guest starts as soon as its Secret can be read", Lasted: "has lacked a Secret"},
	{Name: v1alpha1.ReasonStorageUnavailable, Course: NeedsUser},
	{Name: v1alpha1.ReasonRestoreFailed, Course: NeedsUser},
	{Name: v1alpha1.ReasonBackupFailed, Course: NeedsUser},
	{Name: v1alpha1.ReasonQuotaExceeded, Course: NeedsUser},
	{Name: v1alpha1.ReasonWebhookFailed, Course: NeedsUser},
	{Name: v1alpha1.ReasonOtherExecutor, Course: NeedsUser},
	{Name: ReasonRetrying, Course: NeedsUser, Sentence: "the contract has failed, and will be requested again within 10 minutes"},

	{Name: v1alpha1.ReasonUserDataFailed, Course: Final, Sentence: "the user data was not applied"},
	{Name: v1alpha1.ReasonPoweredOff, Course: Final},
	{Name: v1alpha1.ReasonMoveFailed, Course: Final},
	{Name: v1alpha1.ReasonFailed, Course: Final, Sentence: "the contract has failed, and is not retried until you stage and request it again"},
	{Name: ReasonOver, Course: Final, Sentence: "the guest has ended; stage and request the contract again, or set its state to Released"},
	{Name: ReasonNotRequested, Course: Final, Sentence: "the job does not run, because its contracts are staged; set their state to Requested"},
	{
		Name: ReasonChanged, Course: Final, Sentence: "only a new guest can apply the change of the contract; set replace to OnChange, or stage and request the contract",
		Problem: Problem{
			Names: ReasonChangeNotApplied, Severity: Warning,
			Remedy: "To apply the change, set replace to OnChange in the contract. The new guest gets only the declared data. To keep this guest, revert the edit",
		},
	},
	{
		Name: v1alpha1.ReasonReplacementFailed, Course: Final, Sentence: "the new guest failed, so the old guest is kept",
		Problem: Problem{
			Names: ReasonChangeNotApplied, Severity: Warning,
			Remedy: "Correct the contract, or revert its edit. Otherwise, the replacement is retried every 10 minutes",
		},
	},
	{Name: ReasonJobFailed, Course: Final, Problem: Problem{
		Severity: Critical, Remedy: "Remove the cause, delete the job, and create it again. Read its log", Command: "logs NAME",
	}},
	{Name: v1alpha1.ReasonDeadlineExceeded, Course: Final, Problem: Problem{
		Severity: Critical, Remedy: "Remove the cause, delete the job, and create it again. Read its log", Command: "logs NAME",
	}},
}

// ReasonChangeNotApplied is the name of the problem of a guest that lacks an edit of its contract.
const ReasonChangeNotApplied = "ChangeNotApplied"

// AdviceDelay is how long a cause must last before a command that waits shows its remedy.
const AdviceDelay = 30 * time.Second

// CauseNamed returns a row of Causes, or the zero value.
func CauseNamed(name string) Cause {
	if i := slices.IndexFunc(Causes, func(c Cause) bool { return c.Name == name }); i >= 0 {
		return Causes[i]
	}
	return Cause{}
}

// Explain returns the message for a cause. The details come last, because the end of a long message may be cut off.
func Explain(cause, details string) string {
	sentence := CauseNamed(cause).Sentence
	if sentence != "" && details != "" {
		return sentence + ": " + details
	}
	return sentence + details
}

// Steps describes each step to a user who waits.
var Steps = map[v1alpha1.GuestStep]string{
	v1alpha1.StepBidding:           "Waiting for bids",
	v1alpha1.StepStarting:          "A bidder is starting the guest",
	v1alpha1.StepPreparing:         "Running data.prepare",
	v1alpha1.StepRestoring:         "Waiting for the data",
	v1alpha1.StepConfiguring:       "Applying the user data",
	v1alpha1.StepChecking:          "Waiting for the checks to pass",
	v1alpha1.StepFindingBackup:     "Looking for the backup",
	v1alpha1.StepStartingForBackup: "Running the guest for its last backup",
	v1alpha1.StepBackingUp:         "Backing up the guest",
	v1alpha1.StepSwitching:         "Switching to the new guest",
	v1alpha1.StepAborting:          "Stopping the new guest",
	v1alpha1.StepResuming:          "Continuing the old guest",
	v1alpha1.StepComparingPorts:    "Waiting for the old guest's ports",
	v1alpha1.StepChangingPower:     "Changing the guest's power state",
	v1alpha1.StepReleasing:         "Waiting for a guest to end",
}
