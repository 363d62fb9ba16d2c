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
	// ErrNotEmpty is a store that something was written to.
	ErrNotEmpty = errors.New("the database already contains a store: use an empty database, or drop the schema " + Schema)
	// ErrNothing is an etcd without anything of ours.
	ErrNothing = errors.New("etcd has no keys")
	// ErrInUse is an etcd that a server still uses.
	ErrInUse = errors.New("etcd is still in use: stop all servers and controllers, and wait 30 seconds")
)

// copied is how many keys are copied at once.
const copied = 500

// Copy takes what an etcd has below a prefix to an empty store: all of it or, with an error, nothing.
// Versions and revisions stay, and the next ones are higher than any that the etcd has given out.
func Copy(ctx context.Context, etcd *clientv3.Client, prefix string, c Config) (keys int, err error) {
	c.complete()
	if err := Migrate(ctx, c); err != nil {
		return 0, err
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // committed, or not
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		// The transaction is idle while it reads from etcd.
		if _, err := tx.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '1min'; SET LOCAL lock_timeout = '2min'"); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", c.lock()); err != nil {
			return err
		}
		var there bool
		if err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM log)").Scan(&there); err != nil {
			return rightsError(err)
		}
		if there {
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
	parts := map[int64]int32{} // of a revision, that there are
	for next := prefix; ; {
		r, err := etcd.Get(ctx, next, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithLimit(copied))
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
	// Whoever has seen a revision of the etcd's is told to begin anew.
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
