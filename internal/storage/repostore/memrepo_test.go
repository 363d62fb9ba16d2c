package repostore

import (
	"context"
	"fmt"
	"sync"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// memRepo is an in-memory repository. It keeps its whole history, and can simulate the failures of
// a remote PDS. It behaves like the reference PDS:
//   - Writing an identical record makes no commit and skips the swap check.
//   - Deleting a missing record makes no commit.
//   - A missing $type is filled in.
type memRepo struct {
	did string
	// If hook is set, it runs before each call ("get", "prove", "latest", "list", "export", "put"
	// or "delete"). It may block. It returns the fault to inject, or the zero value to inject no
	// fault.
	hook func(ctx context.Context, call string, key atproto.Key) memFault

	mu       sync.Mutex // guards the fields below
	down     error      // if set, every call fails with this error
	calls    map[string]int
	records  map[atproto.Key][]byte // DAG-CBOR
	log      []memCommit
	late     []func() // writes that were sent and have not arrived yet
	rev      int64
	watchers []*memSubscription
	dirty    bool // exports fail with ErrIncomplete
}

// memFault is a fault that is injected into one call.
type memFault struct {
	// err makes the call fail without any effect.
	err error
	// If lost is true, the write is applied, but its response is lost.
	lost bool
	// If late is true, the response is lost, and the write is not applied until memRepo.land is
	// called.
	late bool
}

// memCommit is one commit of the history.
type memCommit struct {
	rev, since string
	key        atproto.Key
	cid        string // empty for a deletion
	bytes      []byte
	by         string // the actor of the context, see withActor
	late       bool
}

func newMemRepo(did string) *memRepo {
	r := &memRepo{did: did, records: map[atproto.Key][]byte{}, calls: map[string]int{}}
	r.rev = 1_700_000_000_000_000
	return r
}

type actorKey struct{}

// withActor returns a context that carries the name of an actor. The history records that name for
// each commit that is made with the context.
func withActor(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, actorKey{}, name)
}

func actorFrom(ctx context.Context) string {
	name, _ := ctx.Value(actorKey{}).(string)
	return name
}

// setDown makes every call fail with err. A nil error ends the outage.
func (r *memRepo) setDown(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.down = err
}

// count returns the number of calls of the given kind since the last reset.
func (r *memRepo) count(call string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls[call]
}

func (r *memRepo) resetCounts() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.calls)
}

// land applies the oldest delayed write. It returns false if there is none.
func (r *memRepo) land() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.late) == 0 {
		return false
	}
	f := r.late[0]
	r.late = r.late[1:]
	f()
	return true
}

// history returns a copy of all commits.
func (r *memRepo) history() []memCommit {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]memCommit(nil), r.log...)
}

// commits returns the number of commits.
func (r *memRepo) commits() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.log)
}

// head returns the newest rev.
func (r *memRepo) head() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.headLocked()
}

func (r *memRepo) headLocked() string { return syntax.NewTID(r.rev, 7).String() }

// cidAt returns a record's CID at a rev, or "" if the record did not exist.
func (r *memRepo) cidAt(key atproto.Key, rev string) string {
	cid := ""
	for _, c := range r.history() {
		if c.rev > rev {
			break
		}
		if c.key == key {
			cid = c.cid
		}
	}
	return cid
}

// value returns a record's current content, or nil if the record does not exist.
func (r *memRepo) value(key atproto.Key) map[string]any {
	r.mu.Lock()
	defer r.mu.Unlock()
	return decodeRecord(r.records[key])
}

// commitLocked writes a record, or deletes it if b is nil, and sends the event.
func (r *memRepo) commitLocked(by string, key atproto.Key, b []byte, cid string, late bool) *atproto.Commit {
	c := memCommit{since: r.headLocked(), key: key, cid: cid, bytes: b, by: by, late: late}
	action := "update"
	switch _, there := r.records[key]; {
	case b == nil:
		delete(r.records, key)
		action = "delete"
	case !there:
		action = "create"
	}
	if b != nil {
		r.records[key] = b
	}
	r.rev++
	c.rev = r.headLocked()
	r.log = append(r.log, c)
	e := events.Event{Kind: events.Commit, DID: r.did, Rev: c.rev, Since: c.since,
		Ops: []events.Op{{Action: action, Collection: key.Collection, RKey: key.RKey, CID: cid}}}
	for _, w := range r.watchers {
		w.push(e)
	}
	return &atproto.Commit{CID: commitCID(c.rev), Rev: c.rev}
}

// commitCID returns a fake CID for a commit.
func commitCID(rev string) string { return mustCID(map[string]any{"rev": rev}) }

func mustCID(value map[string]any) string {
	cid, err := recordcid.Of(value)
	if err != nil {
		panic(err)
	}
	return cid
}

func mustCIDOfBytes(b []byte) string {
	cid, err := recordcid.OfBytes(b)
	if err != nil {
		panic(err)
	}
	return cid
}

func encodeRecord(key atproto.Key, value map[string]any) ([]byte, string, error) {
	if _, ok := value["$type"]; !ok {
		filled := map[string]any{"$type": key.Collection}
		for k, v := range value {
			filled[k] = v
		}
		value = filled
	}
	b, err := atdata.MarshalCBOR(value)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", atproto.ErrInvalidRecord, err)
	}
	cid, err := recordcid.OfBytes(b)
	return b, cid, err
}

func decodeRecord(b []byte) map[string]any {
	if b == nil {
		return nil
	}
	value, err := atdata.UnmarshalCBOR(b)
	if err != nil {
		return nil // The record exists, but is not valid atproto data.
	}
	return value
}

// enter counts a call, and injects the fault from the hook or from setDown.
func (r *memRepo) enter(ctx context.Context, call string, key atproto.Key) (memFault, error) {
	if actorFrom(ctx) == externalActor {
		return memFault{}, nil
	}
	var f memFault
	if r.hook != nil {
		f = r.hook(ctx, call, key)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls[call]++
	switch {
	case f.err != nil:
		return f, f.err
	case r.down != nil:
		return f, r.down
	case ctx.Err() != nil:
		return f, fmt.Errorf("%w: %w", atproto.ErrUnavailable, ctx.Err())
	}
	return f, nil
}

// externalActor is the actor of external edits. Its calls succeed even during a simulated outage.
const externalActor = "foreigner"

// editExternally writes a record without a swap check, as another client of the account would. A
// nil value deletes the record.
func (r *memRepo) editExternally(key atproto.Key, value map[string]any) atproto.Commit {
	ctx := withActor(context.Background(), externalActor)
	if value == nil {
		c, err := r.DeleteRecord(ctx, key, atproto.Swap{Any: true})
		if err != nil {
			panic(err)
		}
		if c == nil {
			return atproto.Commit{Rev: r.head()}
		}
		return *c
	}
	res, err := r.PutRecord(ctx, key, value, atproto.Swap{Any: true})
	if err != nil {
		panic(err)
	}
	if res.Commit == nil {
		return atproto.Commit{Rev: r.head()}
	}
	return *res.Commit
}
