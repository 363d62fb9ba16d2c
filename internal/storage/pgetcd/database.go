package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// poolSize is the size of a server's connection pool. One more connection is used for LISTEN.
	poolSize = 6
	// minServerVersion is the oldest supported PostgreSQL version.
	minServerVersion = 130000
	// queryTimeout is how long one database operation may take before its connection is abandoned.
	queryTimeout = 5 * time.Second
)

// sessionSQL configures each connection:
//   - It forces generic query plans. Every statement finds its rows by key, so the best plan does
//     not depend on the arguments.
//   - It overrides defaults that are set for the role or the database. Such defaults could make
//     commits less durable, or hide the warning about an unreplicated commit.
//   - It sets timeouts, so that an abandoned session can neither hold a lock forever nor wait for
//     one forever.
const sessionSQL = `SET search_path = %s;
SET default_transaction_isolation = 'read committed';
SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET enable_bitmapscan = off; SET jit = off;
SET client_min_messages = warning; SET idle_in_transaction_session_timeout = '5s'; SET lock_timeout = '3s';
SELECT set_config('synchronous_commit', CASE WHEN s IN ('off', 'local') THEN 'on' ELSE s END, false) FROM current_setting('synchronous_commit') s`

// connect opens and configures a connection.
func (c *Config) connect(ctx context.Context) (*pgx.Conn, error) {
	config, err := Parse(c.Database)
	if err != nil {
		return nil, err
	}
	trackCommits(config)
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	if err := c.prepare(ctx, conn); err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return conn, nil
}

func (c *Config) prepare(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := conn.PgConn().Exec(ctx, fmt.Sprintf(sessionSQL, pgx.Identifier{c.Schema}.Sanitize())).ReadAll()
	return err
}

func (c *Config) pool(ctx context.Context) (*pgxpool.Pool, error) {
	first, err := Parse(c.Database)
	if err != nil {
		return nil, err
	}
	config, err := pgxpool.ParseConfig("")
	if err != nil {
		return nil, err
	}
	config.ConnConfig = first
	config.MaxConns, config.MinConns = poolSize, 2
	config.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
		reloaded, err := Parse(c.Database) // A password or certificate may have been rotated.
		if err == nil {
			trackCommits(reloaded)
			*conn = *reloaded
		}
		return err
	}
	config.AfterConnect = c.prepare
	config.BeforeClose = func(conn *pgx.Conn) {
		if conn.IsClosed() { // Otherwise pgx would occupy a pool slot until the server closes the socket.
			_ = conn.PgConn().Conn().Close()
		}
	}
	// Do not ping. On a dead connection, the query itself fails, so a request cannot wrongly
	// succeed.
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	return pgxpool.NewWithConfig(ctx, config)
}

// withConn runs f on a connection of the pool, with a timeout. It returns an error if f commits a
// transaction that the synchronous standbys do not confirm.
func (s *Server) withConn(ctx context.Context, f func(context.Context, *pgx.Conn) error) error {
	attempt, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err := s.pool.AcquireFunc(attempt, func(conn *pgxpool.Conn) error {
		return replicated(conn.Conn(), f(attempt, conn.Conn()))
	})
	return s.config.diagnose(ctx, s.pool, err)
}

// queryRow runs a statement that returns one row, with the guarantees of withConn.
func (s *Server) queryRow(ctx context.Context, sql string, args []any, into ...any) error {
	err := s.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql, args...).Scan(into...)
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return outage(err) // the caller's own deadline has not passed
	}
	return err
}

// checkConnection returns an error if PostgreSQL is too old, or if the address belongs to a
// connection pooler that shares one session between connections.
func (c *Config) checkConnection(ctx context.Context) error {
	first, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer first.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it is only used for this check
	second, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer second.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it is only used for this check
	one, err := backend(ctx, first)
	if err != nil {
		return err
	}
	other, err := backend(ctx, second)
	if err != nil {
		return err
	}
	if one == other {
		return ErrPooler
	}
	return nil
}

// backend returns the process ID of the connection's backend, and checks the server's version.
func backend(ctx context.Context, conn *pgx.Conn) (pid uint32, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var release int
	err = conn.QueryRow(ctx, "SELECT pg_backend_pid(), current_setting('server_version_num')::int", pgx.QueryExecModeSimpleProtocol).Scan(&pid, &release)
	if err == nil && release < minServerVersion {
		err = fmt.Errorf("%w: found version %d", ErrVersion, release/10000)
	}
	return pid, err
}

// Check reports why Start would fail, for example because the role cannot create the tables. It
// changes nothing.
func Check(ctx context.Context, c Config) error {
	c.complete()
	if err := c.checkConnection(ctx); err != nil {
		return withCause(err)
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it is only used for this check
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	format, err := formatOf(ctx, conn, c.Schema)
	if err != nil || format > 0 {
		return err
	}
	var may bool
	if err := conn.QueryRow(ctx, "SELECT has_database_privilege(current_database(), 'CREATE')").Scan(&may); err != nil || may {
		return err
	}
	return fmt.Errorf("%w: the tables do not exist, and the role cannot create them: %s", ErrRights, makeTables)
}
