package v1alpha1

// Conditions that report a disagreement between the store and the repository.
const (
	// ConditionOnHold is True on a deployment whose stored state disagrees with its
	// repository. Nothing is requested or replaced. The message names the command that ends
	// the hold.
	ConditionOnHold = "OnHold"
	// ConditionDiverged is True if a ComputeContract ended because it found unknown awards in the
	// repository. The guests of those awards were not released.
	ConditionDiverged = "Diverged"
	// ConditionExecutor is True on the AtprotoRepo that holds the account's executor claim, and
	// False on the account's other AtprotoRepos. It is absent if the account has no executor.
	ConditionExecutor = "Executor"
	// ConditionOrphans is True on an AtprotoRepo whose account pays for guests that have no
	// ComputeContract.
	ConditionOrphans = "Orphans"
)

// Reasons for the conditions above and for Executing=False.
const (
	// ReasonRepositoryRolledBack means that the PDS was restored to an earlier state.
	ReasonRepositoryRolledBack = "RepositoryRolledBack"
	// ReasonChangedWhileObserveOnly means that another client changed or deleted a deployment's
	// record. At that time, the deployment had guests, and the execution policy was ObserveOnly.
	ReasonChangedWhileObserveOnly = "ChangedWhileObserveOnly"
	// ReasonUnknownGuest means that the repository shows a guest that is missing from the store.
	ReasonUnknownGuest = "UnknownGuest"
	// ReasonOtherExecutor means that another installation is the account's executor.
	ReasonOtherExecutor = "OtherExecutor"
	// ReasonRepositoryUnchecked means that the executor claim or the awards could not be read.
	ReasonRepositoryUnchecked = "RepositoryUnchecked"
	// ReasonHeartbeatStale means that another installation stopped sending heartbeats for its
	// guests.
	ReasonHeartbeatStale = "HeartbeatStale"
)

const (
	// AnnotationRecord on a ComputeContract is the at-uri of its deployment's record.
	AnnotationRecord = "infra.socialweb.computer/record"
	// AnnotationRecordRev on a ComputeContract is the revision at which that record was read.
	AnnotationRecordRev = "infra.socialweb.computer/record-rev"
	// AnnotationResume ends the hold on a deployment whose repository was rolled back. Its value is
	// "republish" or "accept". The server removes the annotation when it applies the value.
	AnnotationResume = "infra.socialweb.computer/resume"
)
