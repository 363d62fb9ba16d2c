package v1alpha1

// ConditionMoving reports the step at which an Infra moves a contract's data to a new guest. It is
// True while the move proceeds, and False if the move requires your attention. It is absent if no
// move is due.
const ConditionMoving = "Moving"

// Reasons for Moving.
const (
	// ReasonWaitingForHost means that the new guest has been requested, but does not exist yet.
	ReasonWaitingForHost = "WaitingForHost"
	// ReasonCopyingData means that the new guest receives a backup while the old guest serves.
	ReasonCopyingData = "CopyingData"
	// ReasonFinalBackup means that the old guest is fenced and takes its final backup.
	ReasonFinalBackup = "FinalBackup"
	// ReasonStarting means that the new guest has the data and runs its user data.
	ReasonStarting = "Starting"
	// ReasonReleasingOldGuest means that the new guest has taken over.
	ReasonReleasingOldGuest = "ReleasingOldGuest"
	// ReasonAborting means that the new guest is being released, so that the old guest can continue.
	ReasonAborting = "Aborting"
	// ReasonMoveBlocked means that a move cannot start or proceed. The message names the remedy.
	ReasonMoveBlocked = "MoveBlocked"
	// ReasonMoveFailed means that the new guest has failed.
	ReasonMoveFailed = "MoveFailed"
	// ReasonMoveAborted means that a user has aborted the move. It does not restart by itself.
	ReasonMoveAborted = "MoveAborted"
)

// The deployment controller sets these annotations on a ComputeContract with data.
const (
	// AnnotationAbortedMove identifies a move away from this guest that a user has aborted. That move
	// restarts if you remove the annotation.
	AnnotationAbortedMove = "infra.socialweb.computer/aborted-move"
	// AnnotationCreatedWithData marks a guest that receives its user data only after a restore.
	AnnotationCreatedWithData = "infra.socialweb.computer/created-with-data"
	// AnnotationExpectedPorts lists the ports on which the replaced guest listened, separated by commas.
	// Remove it if the new guest does not need them.
	AnnotationExpectedPorts = "infra.socialweb.computer/expected-ports"
)
