package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// PostgreSQL commits locally and then waits for its synchronous standbys. A cancellation, a
// terminated backend or a restart can interrupt that wait. The rows then become visible, although a
// failover would lose them.
//
// A server answers all reads and watches from its memory. A row may therefore enter that memory in
// only two cases:
//
//   - The server committed the row, and the wait was not interrupted. The function replicated
//     checks this.
//   - The server read the row, and then a later commit was replicated. Standbys receive commits in
//     order, so they have the row too. The method confirm makes that later commit.

// confirmSQL locks a row in the weakest mode. The lock changes no data, but it is written to the
// WAL, so the commit waits for the standbys. The statement finds nothing if a failover has lost the
// row in the meantime.
const confirmSQL = "SELECT FROM log WHERE revision = $1 AND batch = $2 LIMIT 1 FOR KEY SHARE"

// confirm returns nil once the synchronous standbys have received all rows of the update. It also
// returns nil if there are no such standbys.
func (s *Server) confirm(ctx context.Context, n logUpdate) error {
	known, _ := s.memory.now()
	if !n.synchronous || len(n.items) == 0 || n.last() == known.revision && n.batch == known.batch {
		return nil
	}
	return s.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		tag, err := conn.Exec(ctx, confirmSQL, n.last(), n.batch)
		if err == nil && tag.RowsAffected() == 0 {
			return fmt.Errorf("revision %d disappeared before its replication was confirmed", n.last())
		}
		return err
	})
}

// commitState tracks the waits for replication on one connection.
type commitState struct {
	// interrupted is set when PostgreSQL warns that it stopped waiting for the standbys. PostgreSQL
	// still reports such a commit as successful.
	interrupted atomic.Bool
	// keepWaiting prevents pgx from sending a cancel request when pgx abandons the connection. The
	// commit then stays invisible until it is replicated. Other connections can still read in the
	// meantime.
	keepWaiting atomic.Bool
}

const commitStateKey = "commitState"

// trackCommits attaches a commitState to the connection that is made from config. Use config for
// only one connection.
func trackCommits(config *pgx.ConnConfig) {
	state, dial := &commitState{}, config.DialFunc
	config.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[commitStateKey] = state
		return nil
	}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// Recognize the warning by the PostgreSQL function that raised it. The warning has no
		// SQLSTATE code of its own, and its text depends on the locale.
		if n.Routine == "SyncRepWaitForLSN" {
			state.interrupted.Store(true)
		}
	}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if state.keepWaiting.Load() { // an established connection dials only to cancel
			return nil, errors.ErrUnsupported
		}
		return dial(ctx, network, address)
	}
}

func commitStateOf(conn *pgx.Conn) *commitState {
	return conn.PgConn().CustomData()[commitStateKey].(*commitState)
}

// replicated returns the real result of a commit on conn. err is the result that PostgreSQL
// reported.
func replicated(conn *pgx.Conn, err error) error {
	if commitStateOf(conn).interrupted.Swap(false) {
		return ErrUnreplicated
	}
	return err
}
