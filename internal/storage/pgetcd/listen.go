package pgetcd

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"k8s.io/klog/v2"
)

// idleCheckInterval is how long the listener waits for a notification before it checks the
// connection.
const idleCheckInterval = 2 * time.Second

// listen applies the writes of other servers, and reconnects after errors, until ctx is canceled.
func (s *Server) listen(ctx context.Context) {
	lastLogged, pause := "", firstPause
	for ctx.Err() == nil {
		err := s.listenOnce(ctx, func() {
			if lastLogged != "" {
				klog.FromContext(ctx).Info("The database is available again")
			}
			lastLogged, pause = "", firstPause
		})
		if s.UnusableReason() != nil {
			return // The failure has been reported through Failed.
		}
		if ctx.Err() == nil && err.Error() != lastLogged { // Log each distinct error once.
			klog.FromContext(ctx).Error(withCause(err), "The database is unavailable, retrying")
			lastLogged = err.Error()
		}
		s.since.Store(nil)
		s.pool.Reset() // The pooled connections have probably failed too.
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, longestPause)
	}
}

// listenOnce follows the log on one connection until the connection fails. It calls onConnected
// once LISTEN has succeeded.
func (s *Server) listenOnce(ctx context.Context, onConnected func()) error {
	conn, err := s.config.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // nothing depends on it
	attempt, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if _, err := conn.Exec(attempt, "LISTEN "+pgx.Identifier{s.channel}.Sanitize()); err != nil {
		return err
	}
	onConnected()
	began := time.Now()
	s.since.Store(&began)
	for {
		attempt, cancel := context.WithTimeout(ctx, queryTimeout)
		err := s.catchUp(attempt, conn)
		cancel()
		if err != nil {
			return s.config.diagnose(ctx, s.pool, err)
		}
		if err := s.waitForWrite(ctx, conn); err != nil {
			return err
		}
	}
}

// waitForWrite returns when another server has written, or after idleCheckInterval.
func (s *Server) waitForWrite(ctx context.Context, conn *pgx.Conn) error {
	wait, cancel := context.WithTimeout(ctx, idleCheckInterval)
	defer cancel()
	for {
		n, err := conn.WaitForNotification(wait)
		switch {
		case err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
			return nil
		case err != nil:
			return err
		case n.Payload != s.name:
			return nil
		}
	}
}

// connected returns how long the server has been continuously connected to the database.
func (s *Server) connected() time.Duration {
	if began := s.since.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}
