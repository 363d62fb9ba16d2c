// Package objectdb stores the objects of record-backed kinds in etcd and is the only writer of their keys.
// For each object it stores a view: the whole object, stamped with the record that it reflects. The other
// keys prevent replicas from undoing each other's work. Invariants I1 to I7 are defined in package
// repostore, which makes the PDS calls.
//
//   - db.go, table.go: the etcd client, per-kind tables, and transactions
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

// DB is one etcd, with what all tables share.
type DB struct {
	// Etcd that everything lies in.
	Etcd *clientv3.Client
	// Keys say where.
	Keys Keyspace

	clock      clock.WithTicker
	tracer     trace.TracerProvider
	term       time.Duration // see Config
	putTimeout time.Duration
	step       func(point string) bool
	expiry     *expiry
}

// Config is what a DB needs.
type Config struct {
	// Etcd that everything lies in, below Prefix.
	Etcd   *clientv3.Client
	Prefix string
	// Clock of the intents' deadlines.
	Clock clock.WithTicker
	// Tracer of the transactions; nil: they aren't traced.
	Tracer trace.TracerProvider
	// Term is how long a write's owner is waited for.
	Term time.Duration
	// PutTimeout bounds what has to be written though the client has gone.
	PutTimeout time.Duration
	// Step is told what comes next, by name: tests stop there.
	Step func(point string) bool
}

// New connects nothing: the client has been.
func New(c Config) *DB {
	return &DB{
		Etcd: c.Etcd, Keys: newKeyspace(c.Prefix), clock: c.Clock, tracer: c.Tracer,
		term: c.Term, putTimeout: c.PutTimeout, step: c.Step, expiry: newExpiry(c.Term),
	}
}

// WorkspaceAttribute names the workspace in a span.
const WorkspaceAttribute = attribute.Key("infra.workspace")

// Span begins the span of a step: below the request's, or as a trace of its own
// where no request caused it.
func (d *DB) Span(ctx context.Context, step string, attributes ...attribute.KeyValue) (context.Context, tracing.Span) {
	return tracing.Start(ctx, d.tracer, "repostore."+step, attributes...)
}

// Revision is etcd's now.
func (d *DB) Revision(ctx context.Context) (int64, error) {
	resp, err := d.Etcd.Get(ctx, d.Keys.Prefix, clientv3.WithCountOnly())
	if err != nil {
		return 0, fmt.Errorf("read etcd's revision: %w", err)
	}
	return resp.Header.Revision, nil
}

// Exists tells whether etcd has the key.
func (d *DB) Exists(ctx context.Context, key string) (bool, error) {
	resp, err := d.Etcd.Get(ctx, key, clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("read %s: %w", key, err)
	}
	return resp.Count > 0, nil
}

// Each walks a prefix in pages, at one revision.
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

// An AtprotoRepo or a collection that is being deleted gets no new objects: one that
// is made after the last look for users would lose its repository, or name an owner that
// is gone. Each replica learns of the deletion from its own watch, which may lag. So
// whoever lets the thing go writes a key in etcd before it looks, and every transaction
// that makes or binds an object compares that key's absence. The key names the thing by
// its UID: a successor of the same name is another.

// ClosingTerm is how long the key outlasts the last call of MarkClosing: much longer
// than a replica can lag.
const ClosingTerm = time.Hour

// MarkClosing makes sure that from now on no transaction that compares NotClosing succeeds.
// It is called again and again until the thing is gone.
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

// NotClosing is the compare of what may only be made while the thing isn't being deleted.
func (d *DB) NotClosing(workspace, name string, uid types.UID) clientv3.Cmp {
	return absent(d.Keys.Closing(workspace, name, uid))
}

// Closing tells whether it is.
func (d *DB) Closing(ctx context.Context, workspace, name string, uid types.UID) (bool, error) {
	return d.Exists(ctx, d.Keys.Closing(workspace, name, uid))
}
