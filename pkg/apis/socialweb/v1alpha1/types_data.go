package v1alpha1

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
	// +required
	// +listType=atomic
	Paths []string `json:"paths"`
	// everySeconds is the interval between scheduled backups. The range is 1 to 2592000 seconds (30
	// days), and the default is 3600.
	// +optional
	EverySeconds *int32 `json:"everySeconds,omitempty"`
	// keepDays is the number of days for which daily, manual and final backups are kept. Only days
	// that have a backup count. The range is 1 to 3650, and the default is 30.
	// +optional
	KeepDays *int32 `json:"keepDays,omitempty"`
	// maxPauseSeconds limits how long a backup may pause the guest's processes to get a consistent
	// copy. The range is 0 to 600, and the default is 10. With 0, a scheduled or manual backup never
	// pauses the guest.
	// +optional
	MaxPauseSeconds *int32 `json:"maxPauseSeconds,omitempty"`
	// maxSize limits the storage that the contract's backups use together. The range is 1Mi to 1Pi,
	// and the default is 50Gi.
	// +optional
	MaxSize *resource.Quantity `json:"maxSize,omitempty"`
	// from selects the backup that the next guest starts from, instead of the newest one. It is a
	// backup's ID, or INFRA/CONTRACT@ID for a backup of another contract in the same location. An ID
	// has 8 to 64 hexadecimal digits. With "none", the guest starts without data. Each new value
	// applies once. To apply a value again, change restoreToken.
	// +optional
	From string `json:"from,omitempty"`
	// prepare is a script that starts with "#!", of at most 65536 bytes. It runs in each new guest
	// before the data and the Secrets arrive, so use it to install packages and pull images. The
	// services that it starts are stopped for the restore, and started again before the user data runs.
	// A change requires a new guest.
	// +optional
	Prepare string `json:"prepare,omitempty"`
	// exclude lists at most 32 absolute paths below the declared paths that are not backed up. In each
	// part of a path, "*", "?" and "[...]" match as in a shell.
	// +optional
	// +listType=atomic
	Exclude []string `json:"exclude,omitempty"`
	// restoreToken is any text of at most 253 bytes. Each new value applies from once more.
	// +optional
	RestoreToken string `json:"restoreToken,omitempty"`
}

// ContractBackup enables the backups of one contract and selects their location. It is never
// published.
type ContractBackup struct {
	// contract is the name of the contract in spec.contracts.
	// +required
	Contract string `json:"contract"`
	// secretRef is a Secret with the repository's password, and optionally an S3 url and its keys. The
	// guest never receives this Secret. If omitted, the installation's backup directory and default
	// password are used.
	// +optional
	SecretRef *SecretReference `json:"secretRef,omitempty"`
	// recipient identifies who is approved to receive the backups. It is a fingerprint of the
	// contract's bidders, keys, user data, policy, image and data. The server sets the fingerprint
	// when an API write adds this entry or changes those fields. If an external edit of the record
	// changes the fields, the fingerprint no longer matches. No guest is then requested, and backups
	// continue with the last approved data.
	// +optional
	Recipient string `json:"recipient,omitempty"`
}

// BackupLocation tells the backup controller where the backups of a guest are stored.
type BackupLocation struct {
	// repository is the repository's name below the location, in the form INFRA/CONTRACT.
	// +required
	Repository string `json:"repository"`
	// secretRef is a Secret with the repository's password, and optionally an S3 url and its keys. If
	// omitted, the installation's backup directory and default password are used.
	// +optional
	SecretRef *SecretReference `json:"secretRef,omitempty"`
	// latest is the ID of the newest backup that the deployment's status lists. If it is set, an empty
	// repository is an error.
	// +optional
	Latest string `json:"latest,omitempty"`
	// request is a string of at most 253 bytes. Each new value requests one backup.
	// +optional
	Request string `json:"request,omitempty"`
	// predecessor is the name of the Fenced ComputeContract whose data this guest takes over.
	// +optional
	Predecessor string `json:"predecessor,omitempty"`
	// paused is true while the deployment is on hold. Backups continue, but none is pruned.
	// +optional
	Paused bool `json:"paused,omitempty"`
	// fromApplied is true if the deployment's status shows that data.from was already applied. The
	// value then does not apply again, even if the repository has no record of it.
	// +optional
	FromApplied bool `json:"fromApplied,omitempty"`
	// verify requests that the final backup of a Fenced guest is read back from the storage.
	// +optional
	Verify bool `json:"verify,omitempty"`
	// aborted is true for the new guest of an aborted move. That guest has 30 seconds to stop its
	// processes, and its final backup is tried only once.
	// +optional
	Aborted bool `json:"aborted,omitempty"`
}

// DataRole is the role that a guest has for its contract's data.
// +enum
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
	// +optional
	Generation int64 `json:"generation,omitempty"`
	// restoring is the ID of the backup that was chosen for this guest, or "none".
	// +optional
	Restoring string `json:"restoring,omitempty"`
	// restored is the ID of the backup whose contents the guest last confirmed. It is "none" if the
	// guest starts without data.
	// +optional
	Restored string `json:"restored,omitempty"`
	// finalBackup is the ID of the complete, consistent backup that contains the last state of a
	// fenced or stopped guest. It is cleared if the guest may have continued.
	// +optional
	FinalBackup string `json:"finalBackup,omitempty"`
	// fenceID identifies the boot and the fence for which finalBackup is valid.
	// +optional
	FenceID string `json:"fenceID,omitempty"`
	// finished is true once the guest may be released. The final backup was taken, skipped or given
	// up.
	// +optional
	Finished bool `json:"finished,omitempty"`
	// pendingFrom is a value of spec.data.from whose backup exists and which has not been applied.
	// Only a new guest can apply it.
	// +optional
	PendingFrom string `json:"pendingFrom,omitempty"`
	// appliedFrom lists the last 32 values of spec.data.from that the repository has recorded.
	// A value that had a restoreToken is also listed with "#" and a hash of that token.
	// +optional
	// +listType=atomic
	AppliedFrom []string `json:"appliedFrom,omitempty"`
	// observedRequest is the last value of spec.backup.request that a backup has satisfied.
	// +optional
	ObservedRequest string `json:"observedRequest,omitempty"`
	// observedBackup is the last handled value of the annotation infra.socialweb.computer/backup.
	// +optional
	ObservedBackup string `json:"observedBackup,omitempty"`
	// observedClaim is the last handled value of the annotation
	// infra.socialweb.computer/claim-backups.
	// +optional
	ObservedClaim string `json:"observedClaim,omitempty"`
	// lastRequest is the outcome of the last backup or claim that an annotation requested.
	// +optional
	LastRequest *BackupRequestResult `json:"lastRequest,omitempty"`
	// progress describes the running transfer. It is absent if there is none.
	// +optional
	Progress *DataProgress `json:"progress,omitempty"`
	// backups lists at most 64 of the repository's backups, newest first.
	// +optional
	// +listType=atomic
	Backups []Backup `json:"backups,omitempty"`
	// missingFrom is the last value of spec.data.from that named no backup.
	// +optional
	MissingFrom string `json:"missingFrom,omitempty"`
	// prepared is true once spec.prepare has succeeded.
	// +optional
	Prepared bool `json:"prepared,omitempty"`
	// finalBackupFailed is true if a rollback or an abort has given up the final backup.
	// +optional
	FinalBackupFailed bool `json:"finalBackupFailed,omitempty"`
	// verified is true once the backups that spec.backup.verify asks for have been read back.
	// +optional
	Verified bool `json:"verified,omitempty"`
	// stopGeneration is the last metadata.generation for which the backup before a stop was taken or
	// given up.
	// +optional
	StopGeneration int64 `json:"stopGeneration,omitempty"`
	// missingPaths lists the declared paths that the guest lacked at its last backup.
	// +optional
	// +listType=atomic
	MissingPaths []string `json:"missingPaths,omitempty"`
	// hasHook is true if the guest had /etc/infra/before-backup at its last backup.
	// +optional
	HasHook bool `json:"hasHook,omitempty"`
	// listeningPorts lists at most 64 TCP ports on which the guest listened before its programs were
	// last ended.
	// +optional
	// +listType=atomic
	ListeningPorts []int32 `json:"listeningPorts,omitempty"`
	// takenPorts lists at most 256 TCP ports that a Standby guest cannot use, because it shares its
	// network with other processes.
	// +optional
	// +listType=atomic
	TakenPorts []int32 `json:"takenPorts,omitempty"`
	// architecture is the processor architecture of the guest's data, such as amd64. Until the guest has
	// its data, it is that of the backup to restore. It is absent if it is unknown.
	// +optional
	Architecture string `json:"architecture,omitempty"`
	// stopBackup is the backup for stopGeneration. It is absent unless that backup is complete and consistent.
	// +optional
	StopBackup *StopBackup `json:"stopBackup,omitempty"`
	// resumedAt is when the guest last continued after its programs were ended.
	// +optional
	ResumedAt *metav1.Time `json:"resumedAt,omitempty"`
	// unsavedMounts lists at most 10 paths that a Compose project mounts, and that have files outside
	// spec.data.paths. It is updated before a move or a stop.
	// +optional
	// +listType=atomic
	UnsavedMounts []string `json:"unsavedMounts,omitempty"`
	// mountsUnknown is true if the guest has failed to list its unsaved mounts.
	// +optional
	MountsUnknown bool `json:"mountsUnknown,omitempty"`
}

// StopBackup is the backup that a guest took after its programs had ended for a stop.
type StopBackup struct {
	// id is the ID of the backup.
	// +required
	ID string `json:"id"`
	// settings is a digest of the paths, the exclusions and the location that the backup used.
	// +required
	Settings string `json:"settings"`
}

// BackupRequestResult is the outcome of a backup or claim that an annotation requested.
type BackupRequestResult struct {
	// token is the value of the annotation.
	// +required
	Token string `json:"token"`
	// backupID is the ID of the backup that was taken.
	// +optional
	BackupID string `json:"backupID,omitempty"`
	// error explains why the request failed, in at most 1024 bytes.
	// +optional
	Error string `json:"error,omitempty"`
}

// DataOperation is a kind of transfer.
// +enum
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
	// +required
	Operation DataOperation `json:"operation"`
	// bytes is the amount of data that has been processed.
	// +optional
	Bytes int64 `json:"bytes,omitempty"`
	// totalBytes is the expected amount of data, or 0 if it is unknown.
	// +optional
	TotalBytes int64 `json:"totalBytes,omitempty"`
}

// BackupKind is the reason why a backup was taken.
// +enum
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
	// +required
	ID string `json:"id"`
	// time is when the backup was taken, according to the requester's clock.
	// +required
	Time metav1.Time `json:"time"`
	// size is the total size of the backup's files in bytes.
	// +optional
	Size int64 `json:"size,omitempty"`
	// kind is Scheduled, Manual, Final or Claim.
	// +optional
	Kind BackupKind `json:"kind,omitempty"`
	// generation identifies the guest that the backup was taken from.
	// +optional
	Generation int64 `json:"generation,omitempty"`
	// inconsistent is true if files changed while they were copied.
	// +optional
	Inconsistent bool `json:"inconsistent,omitempty"`
}

// ContractDataStatus lists the recent backups of one contract. It is never published.
type ContractDataStatus struct {
	// contract is the name of the contract.
	// +required
	Contract string `json:"contract"`
	// backups lists at most 64 backups, newest first.
	// +optional
	// +listType=atomic
	Backups []Backup `json:"backups,omitempty"`
	// appliedFrom is the value of data.from that was last applied.
	// +optional
	AppliedFrom string `json:"appliedFrom,omitempty"`
	// finalBackupFailure explains which changes the contract's last guest did not back up, in at most
	// 1024 bytes. It is cleared when a later guest makes a backup.
	// +optional
	FinalBackupFailure string `json:"finalBackupFailure,omitempty"`
	// previous describes the guest that a move has ended first. It is cleared when the new guest works.
	// Until then, `kubectl infra move --abort` requests such a guest again.
	// +optional
	Previous *PreviousGuest `json:"previous,omitempty"`
}

// PreviousGuest describes a guest that a move has ended before the new guest worked. The fields from
// vmName on have the values with which that guest was requested.
type PreviousGuest struct {
	// backup is the ID of the guest's last backup.
	// +optional
	Backup string `json:"backup,omitempty"`
	// host is the DID of the guest's host.
	// +optional
	Host string `json:"host,omitempty"`
	// scriptsPublished is true if a record has contained the guest's user data and data.prepare. Otherwise, an
	// abort that puts them back makes the deployment private.
	// +optional
	ScriptsPublished bool `json:"scriptsPublished,omitempty"`
	// vmName is the guest's host name.
	// +optional
	VMName string `json:"vmName,omitempty"`
	// bidderDids lists the hosts that were allowed.
	// +optional
	// +listType=atomic
	BidderDIDs []string `json:"bidderDids,omitempty"`
	// sshAuthorizedKeys lists the keys that could log in.
	// +optional
	// +listType=atomic
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// userData is the guest's user data.
	// +optional
	UserData string `json:"userData,omitempty"`
	// prepare is the value of data.prepare.
	// +optional
	Prepare string `json:"prepare,omitempty"`
	// resources is the guest's size.
	// +optional
	Resources *ComputeResources `json:"resources,omitempty"`
	// image is the name of the guest's image.
	// +optional
	Image string `json:"image,omitempty"`
	// ports lists the ports that the guest exposed.
	// +optional
	// +listType=atomic
	Ports []ContractPort `json:"ports,omitempty"`
	// stopped is true if the guest was stopped when it moved. The new guest then stops as soon as it works.
	// +optional
	Stopped bool `json:"stopped,omitempty"`
}
