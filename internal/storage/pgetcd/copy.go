package pgetcd

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	// ErrNotEmpty means that the target store already contains data.
	ErrNotEmpty = errors.New("the database already contains a store: use an empty database, or drop the schema " + Schema)
	// ErrNothing means that etcd has no keys to copy.
	ErrNothing = errors.New("etcd has no keys")
	// ErrInUse means that a server is still using etcd.
	ErrInUse = errors.New("etcd is still in use: stop all servers and controllers, and wait 30 seconds")
)

// copyPageSize is the number of keys that are copied per request.
const copyPageSize = 500

// Copy atomically copies keys from etcd to an empty store. It copies all keys that have the prefix,
// and preserves their versions and revisions. Later writes get revisions that are higher than every
// revision that etcd has issued.
func Copy(ctx context.Context, etcd *clientv3.Client, prefix string, c Config) (keys int, err error) {
	c.complete()
	if err := Migrate(ctx, c); err != nil {
		return 0, err
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // closing cannot change the outcome
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		// Raise the timeouts, because the PostgreSQL transaction is idle while Copy reads from
		// etcd.
		if _, err := tx.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '1min'; SET LOCAL lock_timeout = '2min'"); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", c.lock()); err != nil {
			return err
		}
		var exists bool
		if err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM log)").Scan(&exists); err != nil {
			return rightsError(err)
		}
		if exists {
			return ErrNotEmpty
		}
		keys, err = copyAll(ctx, etcd, prefix, tx)
		return err
	})
	if err := replicated(conn, err); err != nil {
		return 0, fmt.Errorf("copy from etcd: %w", withCause(err))
	}
	return keys, nil
}

func copyAll(ctx context.Context, etcd *clientv3.Client, prefix string, tx pgx.Tx) (keys int, err error) {
	first, err := etcd.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	if first.Count == 0 {
		return 0, fmt.Errorf("%w under %s", ErrNothing, prefix)
	}
	revision, end := first.Header.Revision, clientv3.GetPrefixRangeEnd(prefix)
	parts := map[int64]int32{} // number of rows copied for each revision
	for next := prefix; ; {
		r, err := etcd.Get(ctx, next, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithLimit(copyPageSize))
		if err != nil {
			return 0, err
		}
		if err := copyPage(ctx, tx, r.Kvs, parts); err != nil {
			return 0, err
		}
		if keys += len(r.Kvs); !r.More {
			break
		}
		next = string(r.Kvs[len(r.Kvs)-1].Key) + "\x00"
	}
	now, err := etcd.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithMinModRev(revision+1), clientv3.WithKeysOnly())
	if err != nil {
		return 0, err
	}
	if len(now.Kvs) > 0 || now.Count != first.Count {
		return 0, fmt.Errorf("%w: it was modified during the copy", ErrInUse)
	}
	// Compact past etcd's last revision, so that clients with an older revision must list again.
	if _, err := tx.Exec(ctx, "INSERT INTO log VALUES ($1, 0, '', '', $1, 1, 0, 0, 1)", revision+1); err != nil {
		return 0, err
	}
	_, err = tx.Exec(ctx, "UPDATE store SET compacted = $1", revision+1)
	return keys, err
}

func copyPage(ctx context.Context, tx pgx.Tx, kvs []*mvccpb.KeyValue, parts map[int64]int32) error {
	for _, kv := range kvs {
		if kv.Lease != 0 {
			return fmt.Errorf("%w: %s has a lease", ErrInUse, kv.Key)
		}
	}
	_, err := tx.CopyFrom(ctx, pgx.Identifier{"log"}, []string{"revision", "part", "key", "value", "created", "version", "lease", "replaced", "batch"},
		pgx.CopyFromSlice(len(kvs), func(i int) ([]any, error) {
			kv := kvs[i]
			part := parts[kv.ModRevision]
			parts[kv.ModRevision]++
			return []any{kv.ModRevision, part, kv.Key, append([]byte{}, kv.Value...), kv.CreateRevision, kv.Version, int64(0), int64(0), int64(1)}, nil
		}))
	return err
}
