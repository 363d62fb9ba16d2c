// Package objectdb stores the objects of record-backed kinds in etcd. No other package writes their
// keys. For each object, it stores a view, which contains the whole object and a stamp that
// identifies the record's version. The remaining keys prevent replicas from undoing each other's
// work. Package repostore makes the PDS calls, and defines the invariants I1 to I7.
//
//   - db.go, table.go: the etcd client, per-kind tables, and transactions
//   - outage.go: the timeout of reads
//   - keys.go: the key layout, and object and record names
//   - view.go: views and their stamps
//   - intent.go: the per-record lock, which contains everything needed to finish a write
//   - watermark.go: the watermark and the fence, which reject stale ingests
//   - read.go, write.go: transactional reads and writes of one object
//   - identity.go: the mapping from a record to its object
//   - repository.go, export.go: repository-wide queries, and building views from an export
package objectdb

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/telemetry/tracing"
)

// DB holds the etcd client and the state that all tables share.
type DB struct {
	// Etcd is the client for all reads and writes.
	Etcd *clientv3.Client
	// Keys defines the layout of the etcd keys.
	Keys Keyspace
	// Watchdog limits the small reads of the store.
	Watchdog *Watchdog

	clock      clock.WithTicker
	tracer     trace.TracerProvider
	term       time.Duration // see Config
	putTimeout time.Duration
	step       func(point string) bool
	expiry     *expiry
}

// Config configures a DB.
type Config struct {
	// Etcd is the client for all reads and writes, and Prefix is the prefix of all keys.
	Etcd   *clientv3.Client
	Prefix string
	// Store is the name of the software behind the client, for errors.
	Store string
	// Clock is used for the deadlines of intents.
	Clock clock.WithTicker
	// Tracer traces transactions. If it is nil, only transactions within a traced request are
	// traced.
	Tracer trace.TracerProvider
	// Term is how long other writers wait for the owner of an intent.
	Term time.Duration
	// PutTimeout limits writes that continue after the client has disconnected.
	PutTimeout time.Duration
	// Step is called with the name of the next step, so that tests can pause there.
	Step func(point string) bool
}

// New returns a DB that uses the given client. It makes no requests.
func New(c Config) *DB {
	return &DB{
		Etcd: c.Etcd, Keys: newKeyspace(c.Prefix), Watchdog: &Watchdog{Store: c.Store}, clock: c.Clock, tracer: c.Tracer,
		term: c.Term, putTimeout: c.PutTimeout, step: c.Step, expiry: newExpiry(c.Term),
	}
}

// WorkspaceAttribute is the span attribute for the workspace.
const WorkspaceAttribute = attribute.Key("infra.workspace")

// Span starts the span of a step. It is a child of the request's span, or the root of a new trace
// if there is no request.
func (d *DB) Span(ctx context.Context, step string, attributes ...attribute.KeyValue) (context.Context, tracing.Span) {
	return tracing.Start(ctx, d.tracer, "repostore."+step, attributes...)
}

// Revision returns etcd's current revision.
func (d *DB) Revision(ctx context.Context) (int64, error) {
	resp, err := d.Etcd.Get(ctx, d.Keys.Prefix, clientv3.WithCountOnly())
	if err != nil {
		return 0, fmt.Errorf("read the store's revision: %w", err)
	}
	return resp.Header.Revision, nil
}

// Exists reports whether the key exists.
func (d *DB) Exists(ctx context.Context, key string) (bool, error) {
	resp, err := d.Etcd.Get(ctx, key, clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("read %s: %w", key, err)
	}
	return resp.Count > 0, nil
}

// Each calls f for every key with the prefix. It reads in pages, all at the same revision.
func (d *DB) Each(ctx context.Context, prefix string, f func(key string, value []byte, modRevision int64) error) error {
	const page = 500
	key, end, revision := prefix, clientv3.GetPrefixRangeEnd(prefix), int64(0)
	for {
		resp, err := d.Etcd.Get(ctx, key, clientv3.WithRange(end), clientv3.WithLimit(page), clientv3.WithRev(revision))
		if err != nil {
			return fmt.Errorf("read %s: %w", prefix, err)
		}
		for _, kv := range resp.Kvs {
			if err := f(string(kv.Key), kv.Value, kv.ModRevision); err != nil {
				return err
			}
		}
		if !resp.More {
			return nil
		}
		revision = resp.Header.Revision
		key = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
}

// An AtprotoRepo or a collection gets no new objects while it is being deleted. Its deletion ends
// with a final check for dependents. If an object were created after that check, the object would
// lose its repository or reference a deleted owner.
//
// Each replica learns of the deletion from its own watch, which may lag. The controller therefore
// writes a closing key to etcd before it checks for dependents. A transaction can create or bind an
// object only if that key is absent. The key contains the UID, so it does not affect a new
// AtprotoRepo or collection with the same name.

// ClosingTerm is the lease duration of a closing key. It is much longer than any replica takes to
// learn of the deletion.
const ClosingTerm = time.Hour

// MarkClosing writes or renews the closing key of an AtprotoRepo or a collection. Afterwards, every
// transaction with the NotClosing condition fails. The caller repeats the call until the deletion
// is complete.
func (d *DB) MarkClosing(ctx context.Context, workspace, name string, uid types.UID) error {
	key := d.Keys.Closing(workspace, name, uid)
	resp, err := d.Etcd.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("close %q: %w", name, err)
	}
	if len(resp.Kvs) == 1 {
		left, err := d.Etcd.TimeToLive(ctx, clientv3.LeaseID(resp.Kvs[0].Lease))
		if err == nil && time.Duration(left.TTL)*time.Second > ClosingTerm/2 {
			return nil
		}
	}
	lease, err := d.Etcd.Grant(ctx, int64(ClosingTerm/time.Second))
	if err != nil {
		return fmt.Errorf("close %q: %w", name, err)
	}
	if _, err := d.Etcd.Put(ctx, key, string(uid), clientv3.WithLease(lease.ID)); err != nil {
		return fmt.Errorf("close %q: %w", name, err)
	}
	return nil
}

// NotClosing returns the condition that an AtprotoRepo or a collection is not being deleted.
func (d *DB) NotClosing(workspace, name string, uid types.UID) clientv3.Cmp {
	return absent(d.Keys.Closing(workspace, name, uid))
}

// Closing reports whether an AtprotoRepo or a collection is marked as being deleted.
func (d *DB) Closing(ctx context.Context, workspace, name string, uid types.UID) (bool, error) {
	return d.Exists(ctx, d.Keys.Closing(workspace, name, uid))
}
