package objectdb

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Operation describes how a write affects its object's binding:
//   - OpCreate binds the object to a record.
//   - OpUpdate changes the record or removes the binding.
//   - OpDelete deletes both the object and the record.
type Operation string

// The operations.
const (
	OpCreate Operation = "create"
	OpUpdate Operation = "update"
	OpDelete Operation = "delete"
)

// Intent is the lock on one record. The writer that created the intent is called its owner. The
// owner may write or delete the record. The intent contains everything that another replica needs
// to finish the write.
type Intent struct {
	Op Operation `json:"op"`
	// Nonce uniquely identifies this write (invariant I3 in package repostore).
	Nonce string `json:"nonce"`
	// URI is the record's AT URI.
	URI string `json:"uri"`
	// Base and Target are the record's CIDs before and after the write. An empty CID means that the
	// record does not exist.
	Base   string `json:"base,omitempty"`
	Target string `json:"target,omitempty"`
	// BaseRevision is the view's mod revision when the intent was taken. It is zero if the view did
	// not exist.
	BaseRevision int64 `json:"baseRevision"`
	// Released is true if the owner has responded to its client without knowing the outcome.
	Released bool `json:"released,omitempty"`
	// Object is the new object, encoded and transformed for storage. Stamp is the object's stamp.
	// That stamp has no rev yet, because the rev is known only after the commit.
	Object []byte `json:"object,omitempty"`
	Stamp  Stamp  `json:"stamp"`
	// Direction is the value for the object's status.record.direction.
	Direction string `json:"direction,omitempty"`
	// Deadline is the time at which other writers stop waiting for the owner. The owner's putRecord
	// call times out before the deadline. The intent uses a stored deadline rather than an etcd
	// lease. Under load, a lease could expire early, while the call is still in flight.
	Deadline time.Time `json:"deadline"`

	// ModRevision is the mod revision of the intent's own key. Watermark is the mod revision of the
	// repository's watermark key, as read when the intent was taken.
	ModRevision int64 `json:"-"`
	Watermark   int64 `json:"-"`
}

// DecodeIntent decodes an intent from its etcd value.
func DecodeIntent(value []byte, modRevision int64) (*Intent, error) {
	it := &Intent{ModRevision: modRevision}
	if err := json.Unmarshal(value, it); err != nil {
		return nil, fmt.Errorf("decode intent: %w", err)
	}
	return it, nil
}

// TakeIntent locks ref's record. It returns false in any of these cases:
//   - Another writer holds the lock.
//   - The view has changed since the intent's BaseRevision.
//   - One of the additional conditions fails.
func (t *Table) TakeIntent(ctx context.Context, ref Ref, it *Intent, also ...clientv3.Cmp) (ok bool, err error) {
	ctx, span := t.ObjectSpan(ctx, "intent", ref)
	defer func() { span.End(atproto.Kind(err)) }()
	it.Deadline = t.clock.Now().Add(t.term)
	value, err := json.Marshal(it)
	if err != nil {
		return false, fmt.Errorf("encode intent: %w", err)
	}
	key := t.Keys.Intent(ref)
	cmps := append([]clientv3.Cmp{absent(key), at(t.Keys.View(ref), it.BaseRevision)}, also...)
	then := []clientv3.Op{clientv3.OpPut(key, string(value))}
	if uri, ok := ParseURI(it.URI); ok {
		if it.Op == OpCreate && it.Base != "" { // adopts an existing record, which another object may follow
			cmps = append(cmps, absent(t.Keys.UID(t.Resource.Resource, ref.Workspace, uri.DID, uri.RKey)))
		}
		then = append(then, clientv3.OpGet(t.Keys.Watermark(ref.Workspace, uri.DID), clientv3.WithKeysOnly()))
	}
	resp, err := t.Txn(ctx, "intent", cmps, then)
	if err != nil || !resp.Succeeded {
		return false, err
	}
	it.ModRevision = resp.Header.Revision
	if len(then) > 1 {
		for _, kv := range found(resp, 1) {
			it.Watermark = kv.ModRevision
		}
	}
	return true, nil
}

// SealIntended encodes and transforms the object for an intent, in the same way as for a view. If
// encryption at rest is enabled, the object in the intent is therefore encrypted too.
func (t *Table) SealIntended(ctx context.Context, ref Ref, obj runtime.Object) ([]byte, error) {
	data, err := t.Encode(obj)
	if err != nil {
		return nil, err
	}
	if data, err = t.Transformer.TransformToStorage(ctx, data, authenticatedKey(t.Keys.Intent(ref))); err != nil {
		return nil, storage.NewInternalError(err)
	}
	return data, nil
}

// Intended returns the object stored in the intent.
func (t *Table) Intended(ctx context.Context, ref Ref, it *Intent) (runtime.Object, error) {
	data, _, err := t.Transformer.TransformFromStorage(ctx, it.Object, authenticatedKey(t.Keys.Intent(ref)))
	if err != nil {
		return nil, storage.NewInternalError(err)
	}
	return runtime.Decode(t.codec, data)
}

// DropIntent abandons a write by deleting its intent. The result "held" is false if another caller
// has already settled the intent. If the putRecord call is still in flight, it may commit later.
// That commit is then treated as an external edit.
func (t *Table) DropIntent(ctx context.Context, ref Ref, it *Intent) (held bool, err error) {
	key := t.Keys.Intent(ref)
	resp, err := t.Txn(ctx, "dropIntent", []clientv3.Cmp{at(key, it.ModRevision)}, []clientv3.Op{clientv3.OpDelete(key)})
	return err == nil && resp.Succeeded, err
}

// WatchIntent returns a channel that is closed the next time that an intent on ref's record is
// deleted. The channel stays open if the watch fails, so the caller must also poll. The caller must
// cancel ctx.
func (t *Table) WatchIntent(ctx context.Context, ref Ref) <-chan struct{} {
	deleted := make(chan struct{})
	go func() {
		for resp := range t.Etcd.Watch(ctx, t.Keys.Intent(ref), clientv3.WithFilterPut()) {
			if len(resp.Events) > 0 {
				close(deleted)
				return
			}
		}
	}()
	return deleted
}

// DeletedUnchanged reports whether the view was deleted in the version that the intent is based on.
// The caller must have seen that the view has changed. The result is false if a private write has
// bypassed the intent, or if etcd's history is unavailable. The intent's deadline cannot replace the
// history, because another replica's clock may be ahead.
func (t *Table) DeletedUnchanged(ctx context.Context, ref Ref, it *Intent) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for resp := range t.Etcd.Watch(ctx, t.Keys.View(ref), clientv3.WithRev(it.ModRevision)) {
		if len(resp.Events) > 0 {
			return resp.Events[0].Type == clientv3.EventTypeDelete
		}
	}
	return false
}

// Disown marks an intent as released. The mark means that the owner has responded to its client
// without knowing the outcome of the write. The record stays locked until the intent is settled.
// Disown ignores errors, because the intent eventually expires, and expiry has the same effect as
// the mark.
func (t *Table) Disown(ctx context.Context, ref Ref, it *Intent) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.putTimeout)
	defer cancel()
	released := *it
	released.Released = true
	value, err := json.Marshal(released)
	if err != nil {
		return
	}
	t.step(string(it.Op) + ".before-release")
	key := t.Keys.Intent(ref)
	_, _ = t.Txn(ctx, "release", []clientv3.Cmp{at(key, it.ModRevision)}, []clientv3.Op{clientv3.OpPut(key, string(value))})
}

// CanBypass reports whether a private write may proceed although the snapshot has an open intent.
// That is allowed if the intent's owner has already responded to its client, or if the intent has
// expired. If the owner resumes later, it finds that the view has changed, and either reapplies its
// change or returns 504.
func (t *Table) CanBypass(ref Ref, sn Snapshot) bool {
	return sn.Exists() && (sn.Intent.Released || t.Expired(ref, sn.Intent))
}

// Expired reports whether writers should stop waiting for the owner of the intent on ref's record.
func (t *Table) Expired(ref Ref, it *Intent) bool {
	return t.ExpiredAt(t.Keys.Intent(ref), it)
}

// ExpiredAt is like Expired, but takes the intent's etcd key.
func (d *DB) ExpiredAt(key string, it *Intent) bool {
	return d.expiry.expired(key, it, d.clock.Now())
}

// KeepIntents forgets when this process first observed each intent, except for the intents with the
// given etcd keys.
func (d *DB) KeepIntents(keys map[string]bool) { d.expiry.keep(keys) }

// expiry tracks which intents have expired. An intent's deadline is based on the owner's clock,
// which may be far ahead of the local clock. An intent therefore also expires once this process has
// observed it for the duration of Config.Term. By then, the owner's putRecord call has ended,
// because its timeout is much shorter.
type expiry struct {
	term time.Duration

	mu   sync.Mutex
	seen map[string]intentObservation // by etcd key
}

// intentObservation holds the time at which this process first observed an intent.
type intentObservation struct {
	nonce string
	since time.Time
}

func newExpiry(term time.Duration) *expiry {
	return &expiry{term: term, seen: map[string]intentObservation{}}
}

// expired reports whether the intent has expired.
func (e *expiry) expired(key string, it *Intent, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, ok := e.seen[key]
	if !ok || s.nonce != it.Nonce {
		s = intentObservation{it.Nonce, now}
		e.seen[key] = s
	}
	return now.After(it.Deadline) || now.Sub(s.since) > e.term
}

// keep discards the observations of all intents except those with the given keys. The other intents
// have been settled.
func (e *expiry) keep(keys map[string]bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key := range e.seen {
		if !keys[key] {
			delete(e.seen, key)
		}
	}
}
