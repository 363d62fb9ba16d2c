package v1alpha1

// These are the states of a guest. The user guide explains them.
const (
	GuestStaged           GuestState = "Staged"
	GuestRequesting       GuestState = "Requesting"
	GuestStarting         GuestState = "Starting"
	GuestRunning          GuestState = "Running"
	GuestUnhealthy        GuestState = "Unhealthy"
	GuestChanged          GuestState = "Changed"
	GuestRestoring        GuestState = "Restoring"
	GuestRestoreFailed    GuestState = "RestoreFailed"
	GuestMoving           GuestState = "Moving"
	GuestMoveBlocked      GuestState = "MoveBlocked"
	GuestStopping         GuestState = "Stopping"
	GuestStopped          GuestState = "Stopped"
	GuestSuspended        GuestState = "Suspended"
	GuestUnreachable      GuestState = "Unreachable"
	GuestBootFailed       GuestState = "BootFailed"
	GuestUserDataFailed   GuestState = "UserDataFailed"
	GuestEnding           GuestState = "Ending"
	GuestEnded            GuestState = "Ended"
	GuestFailed           GuestState = "Failed"
	GuestDenied           GuestState = "Denied"
	GuestComplete         GuestState = "Complete"
	GuestDeadlineExceeded GuestState = "DeadlineExceeded"
	GuestOnHold           GuestState = "OnHold"
	GuestManagedElsewhere GuestState = "ManagedElsewhere"
)

// These are the verdicts.
const (
	VerdictReached Verdict = "Reached"
	VerdictWaiting Verdict = "Waiting"
	VerdictFailed  Verdict = "Failed"
)

// These are the steps. A new guest passes the first six in order, and skips those that it does not need.
const (
	StepBidding     GuestStep = "Bidding"
	StepStarting    GuestStep = "Starting"
	StepPreparing   GuestStep = "Preparing"
	StepRestoring   GuestStep = "Restoring"
	StepConfiguring GuestStep = "Configuring"
	StepChecking    GuestStep = "Checking"

	StepFindingBackup     GuestStep = "FindingBackup"
	StepStartingForBackup GuestStep = "StartingForBackup"
	StepBackingUp         GuestStep = "BackingUp"
	StepSwitching         GuestStep = "Switching"
	StepAborting          GuestStep = "Aborting"
	StepResuming          GuestStep = "Resuming"
	StepComparingPorts    GuestStep = "ComparingPorts"
	StepChangingPower     GuestStep = "ChangingPower"
	StepReleasing         GuestStep = "Releasing"
)

// Reasons in a GuestStatus, a GuestLoss or a closed attempt, in addition to those of conditions.
const (
	// ReasonReplacing means that a new guest will take the place of an outdated one.
	ReasonReplacing = "Replacing"
	// ReasonReplacementFailed means that the new guest has failed, so the outdated one is kept.
	ReasonReplacementFailed = "ReplacementFailed"
	// ReasonHostEnded means that the host has ended the guest.
	ReasonHostEnded = "HostEnded"
)

// Values of GuestStatus.Doubt.
const (
	// DoubtVanished means that the ComputeContract disappeared before its guest had ended.
	DoubtVanished = "Vanished"
	// DoubtRecordHidden means that the account has a guest for a record with the name of this private deployment.
	DoubtRecordHidden = "RecordHidden"
)

// AnnotationDismissedLosses on a deployment lists awards, separated by commas. Their entries in
// status.losses are not reported as problems. On a ComputeContract, it dismisses the ports that have not returned.
const AnnotationDismissedLosses = "infra.socialweb.computer/dismissed-losses"

// StateOf returns a contract's entry in status.states. It returns nil until a controller has seen the contract.
func (s *InfraStatus) StateOf(contract string) *GuestStatus {
	for i := range s.States {
		if s.States[i].Contract == contract {
			return &s.States[i]
		}
	}
	return nil
}
