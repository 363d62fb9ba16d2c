package pgetcd

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"k8s.io/klog/v2"
)

// syncRequest waits for the memory to be brought up to date.
type syncRequest struct {
	until time.Time
	err   error
	done  chan struct{}
}

// current is the store at a moment after the call.
func (s *Server) current(ctx context.Context) (view, error) {
	if why := s.UnusableReason(); why != nil {
		return view{}, why
	}
	l := &syncRequest{until: time.Now().Add(patience), done: make(chan struct{})}
	if err := handOver(ctx, s.ctx, s.looks, l, l.done); err != nil {
		return view{}, err
	}
	v, _ := s.memory.now()
	return v, l.err
}

// reader answers all reads that wait with one question to the log.
func (s *Server) reader(ctx context.Context) {
	for ctx.Err() == nil {
		waiting := gather(ctx, s.looks)
		for pause := firstPause; len(waiting) > 0 && ctx.Err() == nil; pause = min(2*pause, longestPause) {
			attempt, cancel := context.WithTimeout(ctx, answers)
			err := rightsError(s.lookUp(attempt))
			cancel()
			err = s.config.diagnose(ctx, s.pool, err)
			var left []*syncRequest
			for _, l := range waiting {
				switch {
				case err == nil || final(err):
					l.err = err
				case time.Now().Before(l.until) && !errors.Is(err, ErrUnreplicated): // that has waited already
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

// endSQL reads where the log ends.
const endSQL = "SELECT revision, batch FROM log ORDER BY revision DESC, part DESC LIMIT 1"

// follow is catchUp for the usual case that there is nothing new.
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

func (s *Server) lookUp(ctx context.Context) error {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if err = s.follow(ctx, conn); err != nil {
		_ = conn.Conn().Close(context.WithoutCancel(ctx)) // and so the pool drops it
	}
	return err
}
