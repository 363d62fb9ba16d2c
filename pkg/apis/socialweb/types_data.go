package socialweb

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ContractData declares the directories of a guest that outlive its host. They are backed up on a
// schedule, and restored into each new guest before its user data runs.
type ContractData struct {
	// paths lists 1 to 32 absolute directories, each at most 1024 bytes. No path may contain another
	// path. System directories such as /usr and /run are refused. Directories below /etc and /usr/local
	// are allowed, unless they hold the machine's identity, logins, boot or network.
	Paths []string
	// everySeconds is the interval between scheduled backups. The range is 1 to 2592000 seconds (30
	// days), and the default is 3600.
	EverySeconds *int32
	// keepDays is the number of days for which daily, manual and final backups are kept. Only days
	// that have a backup count. The range is 1 to 3650, and the default is 30.
	KeepDays *int32
	// maxPauseSeconds limits how long a backup may pause the guest's processes to get a consistent
	// copy. The range is 0 to 600, and the default is 10. With 0, a scheduled or manual backup never
	// pauses the guest.
	MaxPauseSeconds *int32
	// maxSize limits the storage that the contract's backups use together. The range is 1Mi to 1Pi,
	// and the default is 50Gi.
	MaxSize *resource.Quantity
	// from selects the backup that the next guest starts from, instead of the newest one. It is a
	// backup's ID, or INFRA/CONTRACT@ID for a backup of another contract in the same location. An ID
	// has 8 to 64 hexadecimal digits. With "none", the guest starts without data. Each new value
	// applies once. To apply a value again, change restoreToken.
	From string
	// prepare is a script that starts with "#!", of at most 65536 bytes. It runs in each new guest
	// before the data and the Secrets arrive, so use it to install packages and pull images. The
	// services that it starts are stopped for the restore, and started again before the user data runs.
	// A change requires a new guest.
	Prepare string
	// exclude lists at most 32 absolute paths below the declared paths that are not backed up. In each
	// part of a path, "*", "?" and "[...]" match as in a shell.
	Exclude []string
	// restoreToken is any text of at most 253 bytes. Each new value applies from once more.
	RestoreToken string
}

// ContractBackup enables the backups of one contract and selects their location. It is never
// published.
type ContractBackup struct {
	// contract is the name of the contract in spec.contracts.
	Contract string
	// secretRef is a Secret with the repository's password, and optionally an S3 url and its keys. The
	// guest never receives this Secret. If omitted, the installation's backup directory and default
	// password are used.
	SecretRef *SecretReference
	// recipient identifies who is approved to receive the backups. It is a fingerprint of the
	// contract's bidders, keys, user data, policy, image and data. The server sets the fingerprint
	// when an API write adds this entry or changes those fields. If an external edit of the record
	// changes the fields, the fingerprint no longer matches. No guest is then requested, and backups
	// continue with the last approved data.
	Recipient string
}

// BackupLocation tells the backup controller where the backups of a guest are stored.
type BackupLocation struct {
	// repository is the repository's name below the location, in the form INFRA/CONTRACT.
	Repository string
	// secretRef is a Secret with the repository's password, and optionally an S3 url and its keys. If
	// omitted, the installation's backup directory and default password are used.
	SecretRef *SecretReference
	// latest is the ID of the newest backup that the deployment's status lists. If it is set, an empty
	// repository is an error.
	Latest string
	// request is a string of at most 253 bytes. Each new value requests one backup.
	Request string
	// predecessor is the name of the Fenced ComputeContract whose data this guest takes over.
	Predecessor string
	// paused is true while the deployment is on hold. Backups continue, but none is pruned.
	Paused bool
	// fromApplied is true if the deployment's status shows that data.from was already applied. The
	// value then does not apply again, even if the repository has no record of it.
	FromApplied bool
	// verify requests that the final backup of a Fenced guest is read back from the storage.
	Verify bool
	// aborted is true for the new guest of an aborted move. That guest has 30 seconds to stop its
	// processes, and its final backup is tried only once.
	Aborted bool
}

// DataRole is the role that a guest has for its contract's data.
type DataRole string

const (
	// DataStandby means that the guest receives backups ahead of a move. Its user data has not run.
	DataStandby DataRole = "Standby"
	// DataActive means that the guest owns the data and is backed up.
	DataActive DataRole = "Active"
	// DataFenced means that the guest's processes stay stopped, so that its data cannot change.
	DataFenced DataRole = "Fenced"
)

// GuestDataStatus is the observed state of a guest's data.
type GuestDataStatus struct {
	// generation is 0 until this guest has claimed the repository. Only the guest with the highest
	// generation can add backups. The guest receives its user data after the claim.
	Generation int64
	// restoring is the ID of the backup that was chosen for this guest, or "none".
	Restoring string
	// restored is the ID of the backup whose contents the guest last confirmed. It is "none" if the
	// guest starts without data.
	Restored string
	// finalBackup is the ID of the complete, consistent backup that contains the last state of a
	// fenced guest. It is cleared if the fence is lost.
	FinalBackup string
	// fenceID identifies the boot and the fence for which finalBackup is valid.
	FenceID string
	// finished is true once the guest may be released. The final backup was taken, skipped or given
	// up.
	Finished bool
	// pendingFrom is a value of spec.data.from whose backup exists and which has not been applied.
	// Only a new guest can apply it.
	PendingFrom string
	// appliedFrom lists the last 32 values of spec.data.from that the repository has recorded.
	// A value that had a restoreToken is also listed with "#" and a hash of that token.
	AppliedFrom []string
	// observedRequest is the last value of spec.backup.request that a backup has satisfied.
	ObservedRequest string
	// observedBackup is the last handled value of the annotation infra.socialweb.computer/backup.
	ObservedBackup string
	// observedClaim is the last handled value of the annotation
	// infra.socialweb.computer/claim-backups.
	ObservedClaim string
	// lastRequest is the outcome of the last backup or claim that an annotation requested.
	LastRequest *BackupRequestResult
	// progress describes the running transfer. It is absent if there is none.
	Progress *DataProgress
	// backups lists at most 64 of the repository's backups, newest first.
	Backups []Backup
	// missingFrom is the last value of spec.data.from that named no backup.
	MissingFrom string
	// prepared is true once spec.prepare has succeeded.
	Prepared bool
	// finalBackupFailed is true if a rollback or an abort has given up the final backup.
	FinalBackupFailed bool
	// verified is true once the backups that spec.backup.verify asks for have been read back.
	Verified bool
	// stopGeneration is the last metadata.generation for which the backup before a stop was taken or
	// given up.
	StopGeneration int64
	// missingPaths lists the declared paths that the guest lacked at its last backup.
	MissingPaths []string
	// hasHook is true if the guest had /etc/infra/before-backup at its last backup.
	HasHook bool
	// listeningPorts lists at most 64 TCP ports on which the guest listened before its last fence.
	ListeningPorts []int32
	// takenPorts lists at most 256 TCP ports that a Standby guest cannot use, because it shares its
	// network with other processes.
	TakenPorts []int32
	// architecture is the processor architecture of the guest's data, such as amd64. Until the guest has
	// its data, it is that of the backup to restore. It is absent if it is unknown.
	Architecture string
}

// BackupRequestResult is the outcome of a backup or claim that an annotation requested.
type BackupRequestResult struct {
	// token is the value of the annotation.
	Token string
	// backupID is the ID of the backup that was taken.
	BackupID string
	// error explains why the request failed, in at most 1024 bytes.
	Error string
}

// DataOperation is a kind of transfer.
type DataOperation string

const (
	// OperationBackup copies data from the guest to its repository.
	OperationBackup DataOperation = "Backup"
	// OperationRestore copies data from the repository to the guest.
	OperationRestore DataOperation = "Restore"
	// OperationCopy copies a backup from another contract's repository.
	OperationCopy DataOperation = "Copy"
)

// DataProgress describes a running transfer.
type DataProgress struct {
	// operation is Backup, Restore or Copy.
	Operation DataOperation
	// bytes is the amount of data that has been processed.
	Bytes int64
	// totalBytes is the expected amount of data, or 0 if it is unknown.
	TotalBytes int64
}

// BackupKind is the reason why a backup was taken.
type BackupKind string

const (
	// BackupScheduled is a backup that the schedule started.
	BackupScheduled BackupKind = "Scheduled"
	// BackupManual is a backup that a user requested.
	BackupManual BackupKind = "Manual"
	// BackupFinal is the backup of a fenced guest before a move or release.
	BackupFinal BackupKind = "Final"
	// BackupClaim records the data with which a guest took over the repository.
	BackupClaim BackupKind = "Claim"
)

// Backup describes one snapshot in a contract's repository.
type Backup struct {
	// id is the snapshot's ID in hexadecimal digits.
	ID string
	// time is when the backup was taken, according to the requester's clock.
	Time metav1.Time
	// size is the total size of the backup's files in bytes.
	Size int64
	// kind is Scheduled, Manual, Final or Claim.
	Kind BackupKind
	// generation identifies the guest that the backup was taken from.
	Generation int64
	// inconsistent is true if files changed while they were copied.
	Inconsistent bool
}

// ContractDataStatus lists the recent backups of one contract. It is never published.
type ContractDataStatus struct {
	// contract is the name of the contract.
	Contract string
	// backups lists at most 64 backups, newest first.
	Backups []Backup
	// appliedFrom is the value of data.from that was last applied.
	AppliedFrom string
	// finalBackupFailure explains which changes the contract's last guest did not back up, in at most
	// 1024 bytes. It is cleared when a later guest makes a backup.
	FinalBackupFailure string
	// previous describes the guest that a move has ended first. It is cleared when the new guest works.
	// Until then, `kubectl infra move --abort` requests such a guest again.
	Previous *PreviousGuest
}

// PreviousGuest describes a guest that a move has ended before the new guest worked. The fields from
// vmName on have the values with which that guest was requested.
type PreviousGuest struct {
	// backup is the ID of the guest's last backup.
	Backup string
	// host is the DID of the guest's host.
	Host string
	// vmName is the guest's host name.
	VMName string
	// bidderDids lists the hosts that were allowed.
	BidderDIDs []string
	// sshAuthorizedKeys lists the keys that could log in.
	SSHAuthorizedKeys []string
	// userData is the guest's user data.
	UserData string
	// prepare is the value of data.prepare.
	Prepare string
	// resources is the guest's size.
	Resources *ComputeResources
	// image is the name of the guest's image.
	Image string
	// ports lists the ports that the guest exposed.
	Ports []ContractPort
}
