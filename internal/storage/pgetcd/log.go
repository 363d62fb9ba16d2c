package pgetcd

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"k8s.io/klog/v2"
)

// newsSQL reads what the log has after a revision, in one snapshot with the rest: whether it
// still has the commit that made that revision, too.
const newsSQL = `SELECT s.format, s.compacted, coalesce(s.missing, 0), EXISTS (SELECT FROM log WHERE revision = $1 AND batch = $2),
  (SELECT current_setting('synchronous_standby_names') <> ''), l.revision, l.key, l.value, l.created, l.version, l.lease, l.batch
FROM store s LEFT JOIN log l ON l.revision > $1 ORDER BY l.revision, l.part`

// logUpdate is its answer.
type logUpdate struct {
	format             int
	compacted, missing int64
	same               bool
	synchronous        bool // commits wait for standbys
	items              []*item
	batch              int64 // of the last item
}

// last revision of the log, where it was read from the beginning.
func (n *logUpdate) last() int64 {
	if len(n.items) == 0 {
		return 1 // of an empty one
	}
	return n.items[len(n.items)-1].revision
}

func readNews(rows pgx.Rows) (n logUpdate, err error) {
	for rows.Next() {
		i := &item{}
		var revision, created, version, lease, batch *int64 // nil: there is nothing new
		if err := rows.Scan(&n.format, &n.compacted, &n.missing, &n.same, &n.synchronous, &revision, &i.key, &i.value, &created, &version, &lease, &batch); err != nil {
			return n, err
		}
		if revision == nil {
			continue
		}
		i.revision, i.create, i.version, i.lease, n.batch = *revision, *created, *version, *lease, *batch
		n.items = append(n.items, i)
	}
	if err := rows.Err(); err != nil || n.format > 0 {
		return n, err
	}
	return n, errNoStore
}

// errNoStore: the tables are there and have nothing yet, as while a backup is restored.
var errNoStore = errors.New("the database has no store")

// errBehind: between what is known and what is new something was compacted.
var errBehind = errors.New("the revision has been compacted")

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// catchUp brings the memory up to what the log has at a moment after the call.
func (s *Server) catchUp(ctx context.Context, q querier) error {
	known, _ := s.memory.now()
	err := s.catchUpFrom(ctx, q, known)
	if errors.Is(err, errBehind) {
		err = s.readAll(ctx, q, known.revision)
	}
	return err
}

func (s *Server) catchUpFrom(ctx context.Context, q querier, known view) error {
	rows, err := q.Query(ctx, newsSQL, known.revision, known.batch)
	if err != nil {
		return err
	}
	defer rows.Close()
	return s.learn(ctx, known, rows)
}

// readAll begins anew, with a log that must go as far as what is known.
func (s *Server) readAll(ctx context.Context, q querier, known int64) error {
	rows, err := q.Query(ctx, newsSQL, 0, 0)
	if err != nil {
		return err
	}
	defer rows.Close()
	from := emptyView()
	from.revision = known
	return s.learn(ctx, from, rows)
}

// learn takes the answer to newsSQL, which was asked with what was known.
func (s *Server) learn(ctx context.Context, known view, rows pgx.Rows) error {
	n, err := readNews(rows)
	if err != nil {
		return rightsError(err)
	}
	if err := s.check(known, n); err != nil {
		if final(err) {
			s.end(ctx, err)
		}
		return err
	}
	if err := s.confirm(ctx, n); err != nil {
		return rightsError(err)
	}
	s.memory.learn(known, n)
	return nil
}

// check tells why the log can't be followed.
func (s *Server) check(known view, n logUpdate) error {
	switch {
	case n.format > len(steps):
		return fmt.Errorf("%w: found format %d, this version supports %d", ErrFormat, n.format, len(steps))
	case n.missing != 0:
		return lostError(n.missing)
	case known.batch == 0 && n.last() >= known.revision:
		return nil
	case known.revision < n.compacted: // even if the known row remains, later deletions may be gone
		return errBehind
	case n.same:
		return nil
	}
	return lostError(known.revision)
}

// learn adds news to what is known, or takes them in place of everything where they begin at the
// beginning. Others may have learned some of it meanwhile.
func (m *memory) learn(known view, n logUpdate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	whole, is := known.batch == 0, m.view
	switch {
	case whole && n.last() < is.revision:
		return // others have learned more
	case whole:
		is = emptyView()
	default:
		for len(n.items) > 0 && n.items[0].revision <= is.revision {
			n.items = n.items[1:]
		}
	}
	if len(n.items) == 0 && n.compacted <= is.first {
		return
	}
	if !whole {
		is = m.cloneLocked()
	}
	for _, i := range n.items {
		previous := is.set(i)
		if i.revision >= n.compacted {
			is.past(event{i, previous})
		}
		is.revision, is.batch = i.revision, n.batch
	}
	is.forget(n.compacted)
	m.publishLocked(is)
}

// publish takes changes that were committed, unless they were read from the log before.
func (m *memory) publish(c *changes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(c.made) == 0 || m.view.revision != c.base {
		return
	}
	is := c.view
	is.first, is.events, is.size = m.view.first, m.view.events, m.view.size
	is.batch = c.name
	is.past(c.made...)
	m.publishLocked(is)
}

// end refuses all that is asked from here on, and tells who runs the server, and all other servers of
// a loss.
func (s *Server) end(ctx context.Context, why error) {
	s.ending.Do(func() {
		s.refusal.Store(&why)
		close(s.failed)
		if known, _ := s.memory.now(); errors.Is(why, ErrLost) {
			s.running.Go(func() {
				if err := s.tellLoss(ctx, known.revision); err != nil {
					klog.FromContext(ctx).Error(err, "Failed to notify the other servers of the data loss")
				}
			})
		}
	})
}

// tellLoss marks the store, so that nobody uses it.
func (s *Server) tellLoss(ctx context.Context, missing int64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SET LOCAL lock_timeout = 0"); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, lockSQL, s.lock, s.channel, s.name); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "UPDATE store SET missing = $1 WHERE missing IS NULL", missing)
		return err
	})
}
