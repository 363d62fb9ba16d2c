package v1alpha1

// These condition types belong to a ComputeContract with data, and to the Infra that owns it.
const (
	// ConditionBackedUp is True while the guest's data has a current, consistent backup.
	ConditionBackedUp = "BackedUp"
	// ConditionRestored is True once the guest has its data, or has started without data.
	ConditionRestored = "Restored"
	// ConditionPortsReturned, which only a ComputeContract has, is True once a new guest listens on
	// all ports of the guest that it has replaced, or once a guest that has continued listens on its earlier ports.
	ConditionPortsReturned = "PortsReturned"
)

// Reasons for BackedUp and Restored.
const (
	// ReasonBackedUp is the reason for BackedUp=True.
	ReasonBackedUp = "BackedUp"
	// ReasonRestored is a reason for Restored=True: the guest has confirmed the contents of a backup.
	ReasonRestored = "Restored"
	// ReasonNothingToRestore is a reason for Restored=True: the guest started without data, or kept
	// the data that it had.
	ReasonNothingToRestore = "NothingToRestore"
	// ReasonNoBackupYet means that the guest's first backup has not finished.
	ReasonNoBackupYet = "NoBackupYet"
	// ReasonBackupsMissing means that a contract has data, but no entry in spec.backups.
	ReasonBackupsMissing = "BackupsMissing"
	// ReasonStorageUnavailable means that the location of the backups cannot be read or written.
	ReasonStorageUnavailable = "StorageUnavailable"
	// ReasonRepositoryMissing means that the contract had backups, but the storage has none.
	ReasonRepositoryMissing = "RepositoryMissing"
	// ReasonRepositoryDamaged means that some of the repository's data is missing or corrupt.
	ReasonRepositoryDamaged = "RepositoryDamaged"
	// ReasonRepositoryFull means that the repository has reached data.maxSize.
	ReasonRepositoryFull = "RepositoryFull"
	// ReasonWrongPassword means that no known password opens the repository.
	ReasonWrongPassword = "WrongPassword"
	// ReasonNoSpace means that the backup does not fit on the guest's disk.
	ReasonNoSpace = "NoSpace"
	// ReasonInconsistent means that files changed for longer than data.maxPauseSeconds.
	ReasonInconsistent = "Inconsistent"
	// ReasonSuperseded means that a newer guest owns the repository.
	ReasonSuperseded = "Superseded"
	// ReasonBackupFailed means that a backup failed for a cause that has no reason of its own.
	ReasonBackupFailed = "BackupFailed"
	// ReasonRestoreFailed means that a restore failed for a cause that has no reason of its own.
	ReasonRestoreFailed = "RestoreFailed"
	// ReasonFinalBackupFailed means that the guest's last changes are not backed up.
	ReasonFinalBackupFailed = "FinalBackupFailed"
	// ReasonPathMissing means that a path in data.paths does not exist in the guest.
	ReasonPathMissing = "PathMissing"
	// ReasonPathNotDeclared is a reason for Restored=True: the guest has received a directory that
	// data.paths does not cover, so later backups omit that directory.
	ReasonPathNotDeclared = "PathNotDeclared"
	// ReasonHookFailed means that /etc/infra/before-backup failed in the guest.
	ReasonHookFailed = "HookFailed"
	// ReasonPrepareFailed means that data.prepare failed in a new guest.
	ReasonPrepareFailed = "PrepareFailed"
	// ReasonLinkOutsidePaths means that a symbolic link points to data that is not backed up.
	ReasonLinkOutsidePaths = "LinkOutsidePaths"
	// ReasonPortsMissing is the reason for PortsReturned=False.
	ReasonPortsMissing = "PortsMissing"
	// ReasonBackingUp is a reason for PowerApplied=False: the guest is backed up before it stops, or runs for its last backup.
	ReasonBackingUp = "BackingUp"
	// ReasonOverdue means that the newest backup is older than two intervals.
	ReasonOverdue = "Overdue"
	// ReasonAgentTooOld means that the guest's agent cannot transfer data and could not be replaced.
	ReasonAgentTooOld = "AgentTooOld"
	// ReasonBackupNotFound means that data.from names no backup.
	ReasonBackupNotFound = "BackupNotFound"
	// ReasonRestoring means that the guest is receiving a backup.
	ReasonRestoring = "Restoring"
	// ReasonStandby means that the guest waits for the final backup of the guest that it replaces.
	ReasonStandby = "Standby"
	// ReasonFenced means that the guest's processes are stopped for a move or release.
	ReasonFenced = "Fenced"
)

// These annotations on a ComputeContract are instructions that apply once.
const (
	// AnnotationBackup requests a manual backup. Each new value requests one backup, and
	// status.data.lastRequest reports the outcome.
	AnnotationBackup = "infra.socialweb.computer/backup"
	// AnnotationClaimBackups makes the guest the owner of its repository. Each new value requests one
	// claim, and status.data.lastRequest reports the outcome.
	AnnotationClaimBackups = "infra.socialweb.computer/claim-backups"
	// AnnotationSkipFinalBackup, with the value "true", releases the guest without a final backup.
	AnnotationSkipFinalBackup = "infra.socialweb.computer/skip-final-backup"
	// AnnotationAbortMove on the old guest's ComputeContract aborts a move. Its value is the name of
	// the new guest's ComputeContract.
	AnnotationAbortMove = "infra.socialweb.computer/abort-move"
	// AnnotationStopFirst on the old guest's ComputeContract lets a move end that guest before the new
	// one works. Its value is the UID of the new guest's ComputeContract.
	AnnotationStopFirst = "infra.socialweb.computer/stop-first"
	// AnnotationForceMove lets a rollback or an abort continue although the other guest may still run,
	// or has writes that nothing keeps. It is set like AnnotationStopFirst.
	AnnotationForceMove = "infra.socialweb.computer/force-move"
	// AnnotationReadSecret makes the controller read the guest's Secret now, instead of at its next poll. Each
	// new value causes one read.
	AnnotationReadSecret = "infra.socialweb.computer/read-secret"
	// AnnotationSkipStopBackup stops the guest without a backup. Its value is the metadata.generation
	// that requests the stop.
	AnnotationSkipStopBackup = "infra.socialweb.computer/skip-stop-backup"
)
