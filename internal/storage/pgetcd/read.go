package pgetcd

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"k8s.io/klog/v2"
)

// syncRequest is a read that is waiting for the in-memory state to catch up with the log.
type syncRequest struct {
	until time.Time
	err   error
	done  chan struct{}
}

// current returns a view that includes every commit that finished before the call.
func (s *Server) current(ctx context.Context) (view, error) {
	if why := s.UnusableReason(); why != nil {
		return view{}, why
	}
	l := &syncRequest{until: time.Now().Add(requestTimeout), done: make(chan struct{})}
	if err := submit(ctx, s.ctx, s.syncs, l, l.done); err != nil {
		return view{}, err
	}
	v, _ := s.memory.now()
	return v, l.err
}

// reader serves all waiting reads with a single query of the log.
func (s *Server) reader(ctx context.Context) {
	for ctx.Err() == nil {
		waiting := gather(ctx, s.syncs)
		for pause := firstPause; len(waiting) > 0 && ctx.Err() == nil; pause = min(2*pause, longestPause) {
			attempt, cancel := context.WithTimeout(ctx, queryTimeout)
			err := rightsError(s.syncMemory(attempt))
			cancel()
			err = s.config.diagnose(ctx, s.pool, err)
			var left []*syncRequest
			for _, l := range waiting {
				switch {
				case err == nil || isPermanent(err):
					l.err = err
				case time.Now().Before(l.until) && !errors.Is(err, ErrUnreplicated): // ErrUnreplicated is returned only after a wait, so it is not retried.
					left = append(left, l)
					continue
				default:
					l.err = outage(err)
				}
				close(l.done)
			}
			if waiting = left; len(left) > 0 {
				klog.FromContext(ctx).V(2).Info("A read failed, will try again", "err", err)
				time.Sleep(pause)
			}
		}
	}
}

// endSQL reads the last revision of the log and the ID of its commit.
const endSQL = "SELECT revision, batch FROM log ORDER BY revision DESC, part DESC LIMIT 1"

// follow is like catchUp, but is faster in the usual case that the log has no new entries.
func (s *Server) follow(ctx context.Context, conn *pgxpool.Conn) error {
	known, _ := s.memory.now()
	var revision, batch int64
	err := conn.QueryRow(ctx, endSQL).Scan(&revision, &batch)
	switch {
	case err == nil && revision == known.revision && batch == known.batch, errors.Is(err, pgx.ErrNoRows) && known.batch == 0:
		return nil
	case err != nil && !errors.Is(err, pgx.ErrNoRows):
		return err
	}
	return s.catchUp(ctx, conn)
}

func (s *Server) syncMemory(ctx context.Context) error {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if err = s.follow(ctx, conn); err != nil {
		_ = conn.Conn().Close(context.WithoutCancel(ctx)) // The pool discards closed connections.
	}
	return err
}
