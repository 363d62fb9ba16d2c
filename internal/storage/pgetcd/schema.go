package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Schema is the default database schema that contains the tables.
const Schema = "infra"

// steps are the schema migrations, in order. A store's format is the number of steps that have been
// applied to it. A server rejects a store if the format is higher than the server supports.
//
// The table "log" contains every version of every key since the last compaction. It also contains
// each key's last version from before that compaction. Three of its columns need an explanation:
//   - "version" is 0 if the row marks a deletion.
//   - "replaced" is the revision of the key's previous version.
//   - "batch" is the ID of the commit.
var steps = []string{`
CREATE TABLE store (
  one bool PRIMARY KEY DEFAULT true CHECK (one),
  format int NOT NULL,
  compacted bigint NOT NULL DEFAULT 0,
  missing bigint
);
CREATE TABLE log (
  revision bigint, part int, key bytea NOT NULL, value bytea NOT NULL, created bigint NOT NULL,
  version bigint NOT NULL, lease bigint NOT NULL, replaced bigint NOT NULL, batch bigint NOT NULL,
  PRIMARY KEY (revision, part)
) WITH (autovacuum_vacuum_scale_factor = 0.05, autovacuum_vacuum_insert_scale_factor = 0.2, autovacuum_vacuum_cost_delay = 0);
ALTER TABLE log ALTER value SET STORAGE EXTERNAL;
CREATE TABLE lease (id bigint PRIMARY KEY, ttl bigint NOT NULL, ends timestamptz NOT NULL)
  WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 200);
INSERT INTO store (format) VALUES (0)`}

// makeTables is the remedy for a role that cannot create the tables.
const makeTables = "run infra-apiserver migrate-store --database=… with a role that can create tables"

// migrateTimeout limits a migration, including its wait for the migrations of other servers.
const migrateTimeout = 30 * time.Second

// Migrate creates or upgrades the tables. Several servers may call it concurrently, and an
// interrupted migration is rolled back. If the tables are already up to date, the database role
// does not need the privilege to alter them.
func Migrate(ctx context.Context, c Config) error {
	c.complete()
	attempts, cancel := context.WithTimeout(ctx, migrateTimeout)
	defer cancel()
	for {
		err := migrate(attempts, c)
		if isTimeout(err) {
			if conn, failed := c.connect(ctx); failed == nil {
				err = errors.Join(c.diagnose(ctx, conn, err), conn.Close(ctx))
			}
		}
		if sqlState(err) != lockNotAvailable {
			return withCause(err)
		}
	}
}

func migrate(ctx context.Context, c Config) error {
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // closing cannot change the outcome
	format, err := formatOf(ctx, conn, c.Schema)
	if err != nil || format == len(steps) {
		return err
	}
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", c.lock()); err != nil {
			return err
		}
		if format, err = formatOf(ctx, tx, c.Schema); err != nil { // Another server may have migrated the store meanwhile.
			return err
		}
		if format == 0 {
			if err := makeSchema(ctx, tx, c.Schema); err != nil {
				return err
			}
		}
		for ; format < len(steps); format++ {
			if _, err := tx.Exec(ctx, steps[format]); err != nil {
				return fmt.Errorf("step %d: %w", format+1, err)
			}
		}
		_, err := tx.Exec(ctx, "UPDATE store SET format = $1", len(steps))
		return err
	})
	if err = rightsError(replicated(conn, err)); errors.Is(err, ErrRights) {
		return fmt.Errorf("%w: %s", err, makeTables)
	}
	return err
}

// makeSchema creates the schema unless it exists. An administrator may have created the schema in
// advance, if the server's role lacks the privilege to create schemas.
func makeSchema(ctx context.Context, tx pgx.Tx, name string) error {
	var exists bool
	if err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)", name).Scan(&exists); err != nil || exists {
		return err
	}
	_, err := tx.Exec(ctx, "CREATE SCHEMA "+pgx.Identifier{name}.Sanitize())
	return err
}

type rowQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// formatOf returns the store's format, or 0 if the store does not exist.
func formatOf(ctx context.Context, q rowQuerier, schema string) (format int, err error) {
	var exists, usable bool
	if err := q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_class WHERE relname = 'store' AND relnamespace = n.oid), has_schema_privilege(n.oid, 'USAGE')
		FROM pg_namespace n WHERE nspname = $1`, schema).Scan(&exists, &usable); errors.Is(err, pgx.ErrNoRows) || err == nil && !exists {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	if !usable {
		return 0, ErrRights
	}
	err = q.QueryRow(ctx, "SELECT format FROM store").Scan(&format)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return 0, errNoStore
	case err != nil:
		return 0, rightsError(err)
	case format > len(steps):
		return 0, fmt.Errorf("%w: found format %d, this version supports %d", ErrFormat, format, len(steps))
	}
	return format, nil
}
