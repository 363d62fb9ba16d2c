package pgetcd

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
)

// compactRows is the number of log rows that one transaction compacts. The number is reduced if a
// transaction times out.
const compactRows = 1000

// batchEndSQL finds the revision of the row that comes $3 rows after revision $1. The result is
// capped at revision $2.
const batchEndSQL = "SELECT least($2::bigint, (SELECT revision FROM log WHERE revision > $1 ORDER BY revision OFFSET $3 LIMIT 1))"

// compactSQL deletes superseded versions and deletion markers, unless a read or watch at revision
// $2 or later needs them. It examines only the rows since revision $1, where the previous
// compaction ended. It never deletes the last row of the log.
const compactSQL = `WITH since AS (SELECT revision, key, version, replaced FROM log WHERE revision >= $1 AND revision <= $2),
  gone AS (SELECT replaced AS revision, key FROM since WHERE replaced > 0 UNION SELECT revision, key FROM since WHERE version = 0 AND revision < $2)
DELETE FROM log USING gone WHERE log.revision = gone.revision AND log.key = gone.key`

// Compact implements pb.KVServer. It works in batches. Each batch is a complete compaction up to an
// intermediate revision, so an interrupted call keeps its progress.
func (s *Server) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	v, err := s.current(ctx)
	if err != nil {
		return nil, toGRPC(err)
	}
	if r.Revision > v.revision {
		return nil, toGRPC(mvcc.ErrFutureRev)
	}
	for rows := compactRows; ; {
		reached, err := s.compactBatch(ctx, r.Revision, rows)
		tooSlow := sqlState(err) == queryCanceled || errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrUnreplicated)
		switch {
		case tooSlow && rows > 1 && ctx.Err() == nil:
			rows /= 10
		case tooSlow && ctx.Err() == nil:
			return nil, outage(err)
		case err != nil:
			return nil, toGRPC(err)
		case reached == r.Revision:
			ctx, cancel := context.WithTimeout(ctx, queryTimeout)
			err = s.catchUp(ctx, s.pool) // Apply the compaction to this server's memory immediately.
			cancel()
			return &pb.CompactionResponse{Header: s.header()}, toGRPC(err)
		}
	}
}

// compactBatch compacts approximately the given number of rows toward target, and returns the
// revision that it reached.
func (s *Server) compactBatch(ctx context.Context, target int64, rows int) (reached int64, err error) {
	err = s.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			var before int64
			err := tx.QueryRow(ctx, "SELECT compacted FROM store WHERE compacted < $1 FOR UPDATE", target).Scan(&before)
			if errors.Is(err, pgx.ErrNoRows) {
				return mvcc.ErrCompacted
			}
			if err != nil {
				return err
			}
			if err := tx.QueryRow(ctx, batchEndSQL, before, target, rows-1).Scan(&reached); err != nil {
				return err
			}
			// Hash joins and merge joins would read the whole log for each batch.
			if _, err := tx.Exec(ctx, "SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off"); err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, compactSQL, before, reached); err != nil {
				return err
			}
			_, err = tx.Exec(ctx, "UPDATE store SET compacted = $1", reached)
			return err
		})
	})
	return reached, err
}
