package devpds

import (
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// store persists the server's state. Each change is atomic, and is durable before any reader can
// see it.
type store interface {
	// load reads everything but the events.
	load() (*saved, error)
	// apply makes a change durable in one transaction.
	apply(change) error
	// events returns up to limit events after a sequence number, in order.
	events(after uint64, limit int) ([]firehose.Event, error)
	// close closes the store.
	close() error
}

// saved is the persisted state that load returns.
type saved struct {
	// secret signs session tokens.
	secret []byte
	// accounts, tokens and repos are unordered.
	accounts []*account
	tokens   []refreshToken
	repos    map[string]*repository.Snapshot
	// lastSeq is the sequence number of the newest event. forgotten is the sequence number of the
	// newest deleted event.
	lastSeq, forgotten uint64
}

// change is one transaction.
type change struct {
	// secret, if set, replaces the secret.
	secret []byte
	// accounts are created or replaced.
	accounts []*account
	// tokens lists the refresh tokens to store, and revoked lists the IDs of the refresh tokens to
	// delete.
	tokens  []refreshToken
	revoked []string
	// repo, if set, is a change to one repository.
	repo *repository.Change
	// events are appended to the log. Their sequence numbers must follow the last stored event.
	events []firehose.Event
	// forget is the sequence number up to which events are deleted.
	forget uint64
}

// memoryStore persists nothing, so the state exists only in the server's memory.
type memoryStore struct{ secret []byte }

func (m memoryStore) load() (*saved, error)                      { return &saved{secret: m.secret}, nil }
func (memoryStore) apply(change) error                           { return nil }
func (memoryStore) events(uint64, int) ([]firehose.Event, error) { return nil, nil }
func (memoryStore) close() error                                 { return nil }
