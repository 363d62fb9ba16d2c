package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// GuestState summarizes the situation of a contract's guest. Later versions can add states.
type GuestState string

// GuestStatus is the state of one contract's guest. It is never published.
type GuestStatus struct {
	// contract is the name of the contract.
	Contract string
	// state is Staged, Requesting, Starting, Running, Unhealthy, Changed, Restoring, RestoreFailed,
	// Moving, MoveBlocked, Stopping, Stopped, Suspended, Unreachable, BootFailed, UserDataFailed,
	// Ending, Ended, Failed, OnHold or ManagedElsewhere.
	State GuestState
	// reason tells programs why the guest has this state. It is usually the reason of a condition.
	Reason string
	// message explains the state to people, in at most 1024 bytes. It can quote the host or the guest.
	Message string
	// since is when the guest entered this state.
	Since metav1.Time
	// waitingSince is when the contract began to wait for a host to start its first guest or a
	// replacement. A retry does not reset it. It is absent if the contract waits for no host.
	WaitingSince *metav1.Time
	// endsAt is the deployment's deadline or the end that the host has announced, whichever is earlier.
	EndsAt *metav1.Time
	// price is the price of the accepted bid, or 0 for a free guest.
	Price string
	// move describes the move that is due or in progress.
	Move *MoveStatus
	// doubt is set if the contract may have a guest that this installation does not manage. It is
	// Vanished or RecordHidden. Such a contract gets no new guest automatically.
	Doubt string
}

// MoveStatus describes how a contract's data moves to a new guest.
type MoveStatus struct {
	// reason is a reason of the condition Moving, such as CopyingData or MoveBlocked.
	Reason string
	// step is 1 to 5 while the move advances, and absent otherwise.
	Step int32
	// blocked is true if the move requires your attention.
	Blocked bool
	// message describes the step or the obstacle, in at most 1024 bytes.
	Message string
}

// GuestLoss records a guest that ended against your wishes, or whose last writes have no backup.
type GuestLoss struct {
	// contract is the name of the contract.
	Contract string
	// award is the record key of the lost guest's award. You can pass it to `kubectl infra undelete --award`.
	Award string
	// reason is HostEnded, GuestUnreachable or FinalBackupFailed.
	Reason string
	// since is the time of the guest's last backup, or of its start if it has none. Later writes exist
	// only on the guest's disk.
	Since metav1.Time
	// at is when the loss was noticed.
	At metav1.Time
	// keptUntil is when the host deletes the disk. It is absent if the host keeps none.
	KeptUntil *metav1.Time
}
