package repostore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
)

// This file makes writes wait for their turn. A write waits in its account's queue before it
// creates an intent. The wait therefore counts toward neither the intent's deadline nor the timeout
// of the PDS call. The object may change during the wait, and the write may then need another
// attempt. The write keeps its turn for such attempts.

type ticketKey struct{}

// withTicket returns a context that carries a ticket, and a function that releases the ticket. All
// attempts of one write share the ticket. If ctx already carries a ticket, the ticket's creator
// remains responsible for releasing it.
func (h *Hub) withTicket(ctx context.Context, class writequeue.Class) (_ context.Context, release func()) {
	if ctx.Value(ticketKey{}) != nil {
		return ctx, func() {}
	}
	t := h.writes.NewTicket(ctx, class)
	return context.WithValue(ctx, ticketKey{}, t), t.Release
}

// ticketFrom returns the ticket of a context that withTicket returned.
func ticketFrom(ctx context.Context) *writequeue.Ticket {
	t, _ := ctx.Value(ticketKey{}).(*writequeue.Ticket)
	return t
}

// acquire waits until the write has exclusive use of a record and holds the given number of the
// account's slots.
func (m *mount) acquire(ctx context.Context, key atproto.Key, slots int) (waited bool, err error) {
	// The account's name in the queue includes the host name of the PDS. Any PDS can falsely claim
	// to store a DID's repository. Without the host name, such a PDS could fill the queue of the
	// real account.
	waited, err = ticketFrom(ctx).Acquire(ctx, writequeue.Request{Account: m.Repo.Host() + " " + m.Repo.DID(), Record: key.Path(), Slots: slots})
	if errors.Is(err, writequeue.ErrTimeout) {
		err = fmt.Errorf("%w to %s: %w, try again", ErrContended, m.Repo.DID(), err)
	}
	return waited, err
}

// awaitTurn waits until a write of the record may be sent to the PDS.
func (m *mount) awaitTurn(ctx context.Context, key atproto.Key, p reserve.Priority) error {
	slots := 1
	if m.reserve.Serializes(p) {
		slots = writequeue.Slots // wait here, where no intent is open, instead of in the guard
	}
	waited, err := m.acquire(ctx, key, slots)
	if err != nil || !waited {
		return err
	}
	if now := m.hub.mountNamed(m.Workspace, m.Name); now == nil || now.Access != AccessReadWrite || now.Repo.DID() != m.Repo.DID() {
		return fmt.Errorf("%w: AtprotoRepo %q changed while the write was waiting", ErrNotMounted, m.Name)
	}
	return nil
}

// awaitObject makes the updates of a contended object run one at a time, in the order of their
// arrival. If they ran concurrently, each would compute its result, and all results but one would
// be discarded. An update waits only after it has lost a race or while other updates are waiting. A
// slow admission webhook therefore does not delay the other writers of an uncontended object.
func (u *update) awaitObject(ctx context.Context) error {
	if !u.outdated && !u.hub.updates.Active(u.ref.Key) {
		return nil
	}
	if err := u.checkBeforeTurn(ctx); err != nil {
		return err
	}
	_, err := u.object.Acquire(ctx, writequeue.Request{Account: u.ref.Key})
	if errors.Is(err, writequeue.ErrTimeout) {
		return u.contended(u.ref)
	}
	return err
}

// publishInTurn calls publishOne with the lowest priority in the write queue. The object's status
// may change while the write waits. The write then publishes the new status, and does not queue
// again.
func (s *Store) publishInTurn(ctx context.Context, ref objectdb.Ref, recent bool) error {
	ctx, release := s.hub.withTicket(ctx, writequeue.Status)
	defer release()
	err := s.publishOne(ctx, ref, recent)
	if errors.Is(err, ErrBusy) && ticketFrom(ctx).Waited() {
		return s.publishOne(ctx, ref, recent)
	}
	return err
}

// backOff waits before attempt i+1 of a write. The delay does not grow for a write that already has
// its turn in the queue. If the delay grew, a writer on another replica would always take the
// intent first, and this write would never succeed.
func (s *Store) backOff(ctx context.Context, i int) error {
	if ticketFrom(ctx).Holding() {
		i = 0
	}
	return s.pause(ctx, i)
}

// awaitIntent waits for a write in flight, and returns when the caller should read the object
// again. The writers of this process wait in the order of their arrival, and only the first one
// polls etcd. A caller that does not need the intent to be settled can pass a callback. The wait
// ends as soon as the callback returns true.
func (s *Store) awaitIntent(ctx context.Context, ref objectdb.Ref, it *objectdb.Intent, enough func(objectdb.Snapshot) bool) error {
	m, uri, err := s.mountFor(ref.Workspace, it.URI)
	switch {
	case err != nil && enough == nil:
		return err
	case err != nil, s.abandoned(ref, it):
		ticketFrom(ctx).Release()
	default:
		if waited, err := m.acquire(ctx, uri.Key, 0); waited {
			return err
		}
	}
	return s.pollIntent(ctx, m, ref, uri, it, enough)
}

// abandoned reports whether an intent's owner has responded to its client or has timed out. A
// writer that waits for such an intent must give up its turn in the queue. If the writer kept its
// turn, it would block private writes, although they are allowed to bypass the intent.
func (s *Store) abandoned(ref objectdb.Ref, it *objectdb.Intent) bool {
	return it.Released || s.db.Expired(ref, it)
}

// pollIntent polls etcd until the intent is gone or the optional callback returns true. It also
// ingests the record periodically, which settles the intent if the intent's owner is gone. An error
// from the ingest is returned only if there is no callback and the owner's putRecord call has timed
// out. The argument m is nil if the repository is not mounted.
func (s *Store) pollIntent(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, it *objectdb.Intent, enough func(objectdb.Snapshot) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const ingestEvery = 32 // pauses, about 0.7 s
	var deleted <-chan struct{}
	for i := 0; ; i++ {
		if i%ingestEvery == 0 && m != nil {
			s.hub.step("await-intent")
			err := s.ingest(ctx, m, uri.Key, ingestOptions{object: &ref})
			ended := s.hub.clock.Now().After(it.Deadline.Add(s.hub.putTimeout - s.hub.intentTerm))
			if err != nil && ended && enough == nil && !errors.Is(err, ErrBusy) {
				return err
			}
		}
		sn, err := s.db.Read(ctx, ref)
		if err != nil {
			return err
		}
		if sn.Intent == nil || sn.Intent.Nonce != it.Nonce || enough != nil && enough(sn) {
			return nil
		}
		if s.abandoned(ref, sn.Intent) {
			ticketFrom(ctx).Release()
		}
		if s.hub.step("pause") {
			continue
		}
		// Also watch for the deletion of the intent. Another replica may take a new intent within
		// milliseconds of that deletion, so polling alone would rarely find the record unlocked.
		if deleted == nil {
			deleted = s.db.WatchIntent(ctx, ref)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deleted:
			return nil
		case <-s.hub.clock.After(intentPollInterval):
		}
	}
}

// intentPollInterval is the pause between two reads of an open intent.
const intentPollInterval = 20 * time.Millisecond
