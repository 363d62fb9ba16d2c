package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcderrors "go.etcd.io/etcd/server/v3/etcdserver/errors"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var (
	// ErrAddress means that the database address is invalid.
	ErrAddress = errors.New("not the address of a PostgreSQL database")
	// ErrPooler means that the connection does not preserve session state.
	ErrPooler = errors.New("the address points to a connection pooler in transaction mode, such as PgBouncer, which drops " +
		"notifications and settings: connect directly to PostgreSQL, or use session mode")
	// ErrVersion means that PostgreSQL is too old.
	ErrVersion = errors.New("PostgreSQL must be version 13 or later")
	// ErrFormat means that a newer version of this program created or migrated the store.
	ErrFormat = errors.New("the database has a newer format than this version supports: run the version that created it, or a later one")
	// ErrRights means that the role lacks a required privilege.
	ErrRights = errors.New("the role lacks privileges in the database: run GRANT USAGE ON SCHEMA infra, and GRANT SELECT, " +
		"INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA infra")
	// ErrLost means that the database is missing commits that were acknowledged.
	ErrLost = errors.New("the database has lost acknowledged commits")
	// ErrUnreplicated means that no synchronous standby has confirmed a commit. The commit may
	// still take effect.
	ErrUnreplicated = errors.New("no synchronous standby of the database has confirmed the latest commit: start the standby, or change synchronous_standby_names")

	errReadOnly = errors.New("the database is read-only: connect to the primary, and check default_transaction_read_only and the free disk space")
	errLogin    = errors.New("the database refused the login: check the user, the password and pg_hba.conf")
)

// SQLSTATE codes.
const (
	lockNotAvailable = "55P03"
	queryCanceled    = "57014"
)

// causes maps SQLSTATE codes to explanations. Every API client can read these texts, so they
// include no details from the database.
var causes = map[string]error{
	"25006":          errReadOnly,
	"28000":          errLogin,
	"28P01":          errLogin,
	"3D000":          errors.New("the database does not exist: create it, or correct its name in --database (standalone: database)"),
	"53100":          errors.New("the database's disk is full: free some space or enlarge the disk"),
	"53200":          errors.New("the database is out of memory: see PostgreSQL's log"),
	"53300":          errors.New("the database has too many connections: raise max_connections or the role's connection limit"),
	lockNotAvailable: errors.New("another session holds a lock in the database: find it in pg_locks and pg_stat_activity"),
	queryCanceled:    errors.New("the database canceled the statement: check statement_timeout and PostgreSQL's log"),
}

// sqlState returns the code of an error that PostgreSQL reported, or "".
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// Cause explains why a reachable database failed. The explanation is safe to show to any client.
// Cause returns nil if the database is unreachable or restarting, or if err is not a database
// error.
func Cause(err error) error {
	if e, ok := errors.AsType[outageError](err); ok {
		return e.cause
	}
	switch code := sqlState(err); {
	case errors.Is(err, ErrUnreplicated):
		return ErrUnreplicated
	case causes[code] != nil:
		return causes[code]
	case errors.Is(err, pgconn.ErrReadOnlyConnection):
		return errReadOnly
	case code == "", strings.HasPrefix(code, "08"), strings.HasPrefix(code, "57P"):
		return nil
	default:
		return fmt.Errorf("the database reported the error SQLSTATE %s: see PostgreSQL's log", code)
	}
}

// withCause prepares an error for the operator, by adding the remedy if one is known.
func withCause(err error) error {
	if cause := Cause(err); (causes[sqlState(err)] != nil || errors.Is(cause, errReadOnly)) && !errors.Is(err, cause) {
		return fmt.Errorf("%w (%w)", cause, err)
	}
	return err
}

// outage returns the error that a client receives when the last attempt at its request has failed
// with err.
func outage(err error) error {
	if cause := Cause(err); cause != nil {
		return outageError{cause}
	}
	return errUnavailable
}

// outageError is a failed request with a known cause. The outcome of a write is unknown.
type outageError struct{ cause error }

func (e outageError) Error() string { return e.cause.Error() }
func (e outageError) Unwrap() error { return e.cause }

// Is classifies an error from waiting for a standby as a timeout, which the API reports as 504.
func (e outageError) Is(target error) bool {
	return target == context.DeadlineExceeded && errors.Is(e.cause, ErrUnreplicated)
}

// GRPCStatus returns the code Internal rather than Unavailable. If the code were Unavailable,
// etcd's client would retry a read request until the deadline. The client would then report the
// expired deadline instead of the cause.
func (e outageError) GRPCStatus() *status.Status { return status.New(codes.Internal, e.Error()) }

// errUnavailable is returned to clients while PostgreSQL is not responding. The etcd client retries
// reads that fail with it.
var errUnavailable = status.Error(codes.Unavailable, "the database is not responding: request timed out")

// lostError returns ErrLost with the missing revision and the remedy.
func lostError(missing int64) error {
	return fmt.Errorf("%w: revision %d is missing, possibly because a lagging standby was promoted or a backup was restored: "+
		"recover the database that contains it, or accept the loss: UPDATE %s.store SET missing = NULL", ErrLost, missing, Schema)
}

// rightsError converts PostgreSQL's insufficient_privilege error to ErrRights. It returns other
// errors unchanged.
func rightsError(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" {
		return fmt.Errorf("%w: %s", ErrRights, e.Message)
	}
	return err
}

// isPermanent reports whether retrying cannot fix an error.
func isPermanent(err error) bool {
	return errors.Is(err, ErrLost) || errors.Is(err, ErrFormat) || errors.Is(err, ErrRights)
}

// toGRPC converts an error to the form that etcd clients expect.
func toGRPC(err error) error {
	switch err = rightsError(err); {
	case err == nil:
		return nil
	case errors.Is(err, mvcc.ErrCompacted):
		return rpctypes.ErrGRPCCompacted
	case errors.Is(err, mvcc.ErrFutureRev):
		return rpctypes.ErrGRPCFutureRev
	case errors.Is(err, lease.ErrLeaseNotFound):
		return rpctypes.ErrGRPCLeaseNotFound
	case errors.Is(err, etcderrors.ErrKeyNotFound):
		return rpctypes.ErrGRPCKeyNotFound
	case Cause(err) != nil:
		return outage(err)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case isPermanent(err):
		return status.Error(codes.Unavailable, err.Error())
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return errUnavailable
}
