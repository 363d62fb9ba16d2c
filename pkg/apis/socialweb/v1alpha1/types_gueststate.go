package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// GuestState summarizes the situation of a contract's guest. Later versions can add states.
type GuestState string

// Verdict tells whether a contract has reached its spec.
type Verdict string

// GuestStep is what the controllers are doing for a contract. Later versions can add steps.
type GuestStep string

// GuestStatus is the state of one contract's guest. It is never published.
type GuestStatus struct {
	// contract is the name of the contract.
	// +required
	Contract string `json:"contract"`
	// state is Staged, Requesting, Starting, Running, Unhealthy, Changed, Restoring, RestoreFailed,
	// Moving, MoveBlocked, Stopping, Stopped, Suspended, Unreachable, BootFailed, UserDataFailed,
	// Ending, Ended, Failed, Denied, OnHold or ManagedElsewhere. The guest of a job can also be Complete
	// or DeadlineExceeded.
	// +required
	State GuestState `json:"state"`
	// reason tells programs why the guest has this state. It is usually the reason of a condition.
	// +optional
	Reason string `json:"reason,omitempty"`
	// verdict is Reached if the contract has reached its spec, Waiting if it can still do so by itself, and
	// Failed if you must act. It applies to the generation in status.observedGeneration.
	// +optional
	Verdict Verdict `json:"verdict,omitempty"`
	// cause tells programs why the verdict is not Reached. It is a reason of Reconciling or Stalled.
	// +optional
	Cause string `json:"cause,omitempty"`
	// step is what the controllers are doing for the contract, such as Bidding or Configuring. It can
	// be set although the verdict is Reached, for example while user data runs as a service.
	// +optional
	Step GuestStep `json:"step,omitempty"`
	// ready is true if the contract does not keep the condition Ready from being True.
	// +optional
	Ready bool `json:"ready,omitempty"`
	// message explains the cause and the state to people, in at most 1024 bytes. It can quote the host or the guest.
	// +optional
	Message string `json:"message,omitempty"`
	// since is when the guest entered this state.
	// +required
	Since metav1.Time `json:"since"`
	// outdated is true if the contract has changed since its guest was requested.
	// +optional
	Outdated bool `json:"outdated,omitempty"`
	// obstacle is what keeps the step from finishing, if it may not pass by itself, such as CheckFailed,
	// ConnectionFailed, GuestUnreachable, NoHost, NotDelivered or SecretMissing.
	// +optional
	Obstacle string `json:"obstacle,omitempty"`
	// waitingSince is when the contract began to wait for a host to start its first guest or a
	// replacement. A retry does not reset it. It is absent if the contract waits for no host.
	// +optional
	WaitingSince *metav1.Time `json:"waitingSince,omitempty"`
	// endsAt is the deployment's deadline or the end that the host has announced, whichever is earlier.
	// +optional
	EndsAt *metav1.Time `json:"endsAt,omitempty"`
	// price is the price of the accepted bid, or 0 for a free guest.
	// +optional
	Price string `json:"price,omitempty"`
	// move describes the move that is due or in progress.
	// +optional
	Move *MoveStatus `json:"move,omitempty"`
	// backupProblem is set while the guest's backups fail or are overdue.
	// +optional
	BackupProblem *BackupProblem `json:"backupProblem,omitempty"`
	// doubt is set if the contract may have a guest that this installation does not manage. It is
	// Vanished or RecordHidden. Such a contract gets no new guest automatically.
	// +optional
	Doubt string `json:"doubt,omitempty"`
}

// BackupProblem describes why a guest is not backed up.
type BackupProblem struct {
	// reason is a reason of the condition BackedUp.
	// +required
	Reason string `json:"reason"`
	// message describes the problem, in at most 1024 bytes.
	// +optional
	Message string `json:"message,omitempty"`
}

// MoveStatus describes how a contract's data moves to a new guest.
type MoveStatus struct {
	// reason is a reason of the condition Moving, such as CopyingData or MoveBlocked.
	// +required
	Reason string `json:"reason"`
	// step is 1 to 5 while the move advances, and absent otherwise.
	// +optional
	Step int32 `json:"step,omitempty"`
	// blocked is true if the move requires your attention.
	// +optional
	Blocked bool `json:"blocked,omitempty"`
	// message describes the step or the obstacle, in at most 1024 bytes.
	// +optional
	Message string `json:"message,omitempty"`
}

// GuestLoss records a guest that ended against your wishes, or whose last writes the next guest lacks.
type GuestLoss struct {
	// contract is the name of the contract.
	// +required
	Contract string `json:"contract"`
	// award is the record key of the lost guest's award. You can pass it to `kubectl infra undelete --award`.
	// +required
	Award string `json:"award"`
	// reason is HostEnded, GuestUnreachable, FinalBackupFailed or MoveAborted.
	// +required
	Reason string `json:"reason"`
	// since is the time of the guest's last backup, or of its start if it has none. Later writes exist
	// only on the guest's disk.
	// +required
	Since metav1.Time `json:"since"`
	// at is when the loss was noticed.
	// +required
	At metav1.Time `json:"at"`
	// keptUntil is when the host deletes the disk. It is absent if the host keeps none. If backup is set,
	// it is when that backup can expire.
	// +optional
	KeptUntil *metav1.Time `json:"keptUntil,omitempty"`
	// backup is the ID of the final backup of a guest whose failed move an edit has aborted.
	// +optional
	Backup string `json:"backup,omitempty"`
}
