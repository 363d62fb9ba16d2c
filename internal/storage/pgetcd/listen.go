package pgetcd

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"k8s.io/klog/v2"
)

// quiet is how long nothing is heard before the connection is tried.
const quiet = 2 * time.Second

// listen follows the writes of other servers until ctx ends.
func (s *Server) listen(ctx context.Context) {
	said, pause := "", firstPause
	for ctx.Err() == nil {
		err := s.hear(ctx, func() {
			if said != "" {
				klog.FromContext(ctx).Info("The database is available again")
			}
			said, pause = "", firstPause
		})
		if s.UnusableReason() != nil {
			return // who runs the server was told
		}
		if ctx.Err() == nil && err.Error() != said { // another reason may follow the first
			klog.FromContext(ctx).Error(withCause(err), "The database is unavailable, retrying")
			said = err.Error()
		}
		s.since.Store(nil)
		s.pool.Reset() // the others end likewise
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, longestPause)
	}
}

// hear calls there once it is connected.
func (s *Server) hear(ctx context.Context, there func()) error {
	conn, err := s.config.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // nothing depends on it
	attempt, cancel := context.WithTimeout(ctx, answers)
	defer cancel()
	if _, err := conn.Exec(attempt, "LISTEN "+pgx.Identifier{s.channel}.Sanitize()); err != nil {
		return err
	}
	there()
	began := time.Now()
	s.since.Store(&began)
	for {
		attempt, cancel := context.WithTimeout(ctx, answers)
		err := s.catchUp(attempt, conn)
		cancel()
		if err != nil {
			return s.config.diagnose(ctx, s.pool, err)
		}
		if err := s.heard(ctx, conn); err != nil {
			return err
		}
	}
}

// heard returns when another server has written, or when it is time to look at the connection.
func (s *Server) heard(ctx context.Context, conn *pgx.Conn) error {
	wait, cancel := context.WithTimeout(ctx, quiet)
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

// connected is how long the database was there without a break.
func (s *Server) connected() time.Duration {
	if began := s.since.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}
