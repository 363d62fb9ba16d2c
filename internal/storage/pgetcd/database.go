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
	// connections of a server's pool; another one listens.
	connections = 6
	// oldest PostgreSQL that has all that is used here.
	oldest = 130000
	// answers is how long PostgreSQL may take for one thing before the connection is given up.
	answers = 5 * time.Second
)

// session is what each connection sets. Every statement finds its rows by a key, so one plan is
// right for all arguments. A role's or a database's own defaults don't weaken a commit, and
// don't hide the warning that it was not replicated. The timeouts keep an abandoned session from
// holding a lock or waiting for one forever.
const session = `SET search_path = %s;
SET default_transaction_isolation = 'read committed';
SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET enable_bitmapscan = off; SET jit = off;
SET client_min_messages = warning; SET idle_in_transaction_session_timeout = '5s'; SET lock_timeout = '3s';
SELECT set_config('synchronous_commit', CASE WHEN s IN ('off', 'local') THEN 'on' ELSE s END, false) FROM current_setting('synchronous_commit') s`

// connect makes a connection whose session is set.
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
	ctx, cancel := context.WithTimeout(ctx, answers)
	defer cancel()
	_, err := conn.PgConn().Exec(ctx, fmt.Sprintf(session, pgx.Identifier{c.Schema}.Sanitize())).ReadAll()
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
	config.MaxConns, config.MinConns = connections, 2
	config.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
		again, err := Parse(c.Database) // a password or a certificate may have been replaced
		if err == nil {
			trackCommits(again)
			*conn = *again
		}
		return err
	}
	config.AfterConnect = c.prepare
	config.BeforeClose = func(conn *pgx.Conn) {
		if conn.IsClosed() { // pgx would occupy a place in the pool while it waits for the server to hang up
			_ = conn.PgConn().Conn().Close()
		}
	}
	// What is asked tells whether the connection lives; nothing is taken for done before.
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	return pgxpool.NewWithConfig(ctx, config)
}

// withConn runs f on a connection of the pool, with a timeout. It fails if f commits something that
// is not replicated.
func (s *Server) withConn(ctx context.Context, f func(context.Context, *pgx.Conn) error) error {
	attempt, cancel := context.WithTimeout(ctx, answers)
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

// checkConnection finds a server that is too old, and connections that share what must be a session
// of their own.
func (c *Config) checkConnection(ctx context.Context) error {
	first, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer first.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it was for one look
	second, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer second.Close(context.WithoutCancel(ctx)) //nolint:errcheck // likewise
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

// backend is the number of the process that answers.
func backend(ctx context.Context, conn *pgx.Conn) (pid uint32, err error) {
	ctx, cancel := context.WithTimeout(ctx, answers)
	defer cancel()
	var release int
	err = conn.QueryRow(ctx, "SELECT pg_backend_pid(), current_setting('server_version_num')::int", pgx.QueryExecModeSimpleProtocol).Scan(&pid, &release)
	if err == nil && release < oldest {
		err = fmt.Errorf("%w: found version %d", ErrVersion, release/10000)
	}
	return pid, err
}

// Check tells why Start would fail, or whether the role may make the tables. It changes nothing.
func Check(ctx context.Context, c Config) error {
	c.complete()
	if err := c.checkConnection(ctx); err != nil {
		return withCause(err)
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it was for one look
	ctx, cancel := context.WithTimeout(ctx, answers)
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
