package devpds

import (
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// store is what is durable. A change is all or nothing: a reader that saw its
// effect will see it after a crash too.
type store interface {
	// load reads everything but the events.
	load() (*saved, error)
	// apply makes a change durable in one transaction.
	apply(change) error
	// events after a seq, in order, at most limit.
	events(after uint64, limit int) ([]firehose.Event, error)
	// close releases it.
	close() error
}

// saved is what load returns.
type saved struct {
	// secret signs session tokens.
	secret []byte
	// accounts, tokens and repos, in no order.
	accounts []*account
	tokens   []refreshToken
	repos    map[string]*repository.Snapshot
	// lastSeq is the newest event's, forgotten the newest that was dropped.
	lastSeq, forgotten uint64
}

// change is one transaction.
type change struct {
	// secret, if set, replaces the secret.
	secret []byte
	// accounts to write.
	accounts []*account
	// tokens to write and to drop (by id).
	tokens  []refreshToken
	revoked []string
	// repo to change.
	repo *repository.Change
	// events to append; their seqs follow the last one.
	events []firehose.Event
	// forget drops the events up to this seq.
	forget uint64
}

// memoryStore keeps nothing: the server's own memory is the store.
type memoryStore struct{ secret []byte }

func (m memoryStore) load() (*saved, error)                      { return &saved{secret: m.secret}, nil }
func (memoryStore) apply(change) error                           { return nil }
func (memoryStore) events(uint64, int) ([]firehose.Event, error) { return nil, nil }
func (memoryStore) close() error                                 { return nil }
