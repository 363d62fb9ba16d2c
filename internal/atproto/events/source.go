// Package events delivers events from the repositories of one PDS.
package events

import "context"

// Kind is the type of an Event.
type Kind string

const (
	// Commit means that records were written. Event.Ops lists them.
	Commit Kind = "Commit"
	// Gap means that events may have been missed, so the receiver must run a full resync of the
	// repository. Event.Rev can be empty. A source sends a Gap in these cases:
	//
	//   - It has connected without a usable cursor.
	//   - The stream has reported OutdatedCursor, FutureCursor or ConsumerTooSlow.
	//   - The PDS did not replay the last event after a reconnect, so it may have been restored.
	//   - A commit does not follow the previous rev, or fails verification.
	//   - A commit is too big to list its operations.
	//   - A poll has found a commit that the stream has not delivered.
	//   - The polls of a repository have begun or ceased to fail, although the source is connected.
	Gap Kind = "Gap"
	// Account means that the account's state changed. Event.Active and Event.Status contain the new
	// state. This kind of event never means that records were deleted.
	Account Kind = "Account"
	// Identity means that the account's DID document may have changed, for example because the
	// account moved to another PDS.
	Identity Kind = "Identity"
)

// Op is one record change within a commit.
type Op struct {
	// Action is create, update or delete.
	Action string
	// Collection and RKey identify the record.
	Collection, RKey string
	// CID is the record's CID after the change. It is empty for a delete.
	CID string
}

// Event reports a change in one repository. It is only a hint, so the receiver must read the
// changed record from the PDS. An event can arrive late or twice, or describe a commit that the PDS
// later lost.
type Event struct {
	Kind Kind
	// DID identifies the repository.
	DID string
	// Rev is the repository's revision after the commit.
	Rev string
	// Since is the revision before the commit. It is empty if the source does not provide it.
	Since string
	// Ops contains a Commit event's operations on the subscribed collections. It is empty if the
	// commit changed only other collections.
	Ops []Op
	// Polled is true if Ops is the difference between two polls, instead of the operations of one
	// commit. That difference can include the effects of a rollback.
	Polled bool
	// Reason briefly describes the cause of a Gap.
	Reason string
	// Active and Status are set in an Account event, and have the same meaning as in the lexicon.
	Active bool
	Status string
}

// Handler receives the events of one repository, one at a time and in order. Handlers of different
// repositories can run concurrently. A handler runs on the source's reading goroutine, so it must
// return quickly and must not call the source.
type Handler func(Event)

// Everybody is a wildcard DID that subscribes to all accounts. Only Jetstream supports it.
const Everybody = "*"

// Source delivers events of the repositories of one PDS host.
type Source interface {
	// Subscribe delivers the account's events to h until cancel is called. After cancel returns, h
	// is not called again. The first event is a Gap, which is delivered as soon as the source is
	// connected.
	Subscribe(did string, h Handler) (cancel func())
	// Run connects, delivers events and reconnects with backoff. It returns nil when ctx is done.
	// Call it only once.
	Run(ctx context.Context) error
	// Connected reports whether the source is currently receiving events. It determines the
	// Streaming condition.
	Connected() bool
}
