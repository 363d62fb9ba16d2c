package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"
)

// diagnoseTimeout is short because the database may be unreachable.
const diagnoseTimeout = time.Second

// diagnoseSQL reports whether commits are waiting for a standby. It also terminates this program's
// stuck sessions. A stuck session holds one of the store's locks, but its client has stopped
// responding in the middle of a request. PostgreSQL considers such sessions active, so
// idle_in_transaction_session_timeout does not end them.
const diagnoseSQL = `SELECT
  current_setting('synchronous_standby_names') <> '' AND NOT EXISTS (SELECT FROM pg_stat_replication)
    OR EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND state_change < now() - interval '1 second'),
  (SELECT count(pg_terminate_backend(a.pid)) FROM pg_stat_activity a
    WHERE datname = current_database() AND usename = session_user AND application_name = current_setting('application_name')
      AND state = 'active' AND wait_event_type = 'Client' AND state_change < now() - interval '4 seconds'
      AND a.pid IN (SELECT pid FROM pg_locks WHERE granted AND (
        locktype = 'advisory' AND (classid::bigint << 32 | objid::bigint) = $1
        OR mode <> 'AccessShareLock' AND relation IN (to_regclass('store'), to_regclass('log'), to_regclass('lease')))))`

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || sqlState(err) == lockNotAvailable
}

// diagnose adds the cause to err if err is a timeout, and returns other errors unchanged. After a
// timeout, it also frees the locks of unresponsive connections, so that the next attempt can
// succeed.
func (c *Config) diagnose(ctx context.Context, q rowQuerier, err error) error {
	if !isTimeout(err) || errors.Is(err, ErrUnreplicated) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	var unreplicated bool
	var terminated int
	if failed := q.QueryRow(ctx, diagnoseSQL, c.lock()).Scan(&unreplicated, &terminated); failed != nil {
		klog.FromContext(ctx).V(2).Info("Failed to find the cause of a database timeout", "err", failed)
	}
	if terminated > 0 {
		klog.FromContext(ctx).Info("Terminated silent database sessions that held locks", "sessions", terminated)
	}
	if unreplicated {
		return fmt.Errorf("%w (%w)", ErrUnreplicated, err)
	}
	return err
}
