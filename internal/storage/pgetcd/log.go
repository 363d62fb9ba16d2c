package pgetcd

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"k8s.io/klog/v2"
)

// logUpdateSQL reads the log entries after revision $1. In the same snapshot, it reads the store's
// metadata, and checks that the log still contains revision $1 with the commit ID $2.
const logUpdateSQL = `SELECT s.format, s.compacted, coalesce(s.missing, 0), EXISTS (SELECT FROM log WHERE revision = $1 AND batch = $2),
  (SELECT current_setting('synchronous_standby_names') <> ''), l.revision, l.key, l.value, l.created, l.version, l.lease, l.batch
FROM store s LEFT JOIN log l ON l.revision > $1 ORDER BY l.revision, l.part`

// logUpdate is the result of logUpdateSQL.
type logUpdate struct {
	format             int
	compacted, missing int64
	same               bool
	synchronous        bool // commits wait for standbys
	items              []*item
	batch              int64 // ID of the last item's commit
}

// last returns the revision of the last item. For a read of the whole log, that is the log's
// current revision.
func (n *logUpdate) last() int64 {
	if len(n.items) == 0 {
		return 1 // An empty log is at revision 1.
	}
	return n.items[len(n.items)-1].revision
}

func readLogUpdate(rows pgx.Rows) (n logUpdate, err error) {
	for rows.Next() {
		i := &item{}
		var revision, created, version, lease, batch *int64 // These are nil if there are no new entries.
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

// errNoStore means that the tables exist but are empty, for example while a backup is being
// restored.
var errNoStore = errors.New("the database has no store")

// errBehind means that entries after the last known revision have been compacted.
var errBehind = errors.New("the revision has been compacted")

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// catchUp updates the in-memory state to include every commit that finished before the call.
func (s *Server) catchUp(ctx context.Context, q querier) error {
	known, _ := s.memory.now()
	err := s.catchUpFrom(ctx, q, known)
	if errors.Is(err, errBehind) {
		err = s.readAll(ctx, q, known.revision)
	}
	return err
}

func (s *Server) catchUpFrom(ctx context.Context, q querier, known view) error {
	rows, err := q.Query(ctx, logUpdateSQL, known.revision, known.batch)
	if err != nil {
		return err
	}
	defer rows.Close()
	return s.applyLog(ctx, known, rows)
}

// readAll reloads the in-memory state from the whole log. It fails if the log ends before the given
// revision.
func (s *Server) readAll(ctx context.Context, q querier, known int64) error {
	rows, err := q.Query(ctx, logUpdateSQL, 0, 0)
	if err != nil {
		return err
	}
	defer rows.Close()
	from := emptyView()
	from.revision = known
	return s.applyLog(ctx, from, rows)
}

// applyLog checks the rows that logUpdateSQL returned, and applies them to the in-memory state. The
// query was based on the view in the argument "known".
func (s *Server) applyLog(ctx context.Context, known view, rows pgx.Rows) error {
	n, err := readLogUpdate(rows)
	if err != nil {
		return rightsError(err)
	}
	if err := s.check(known, n); err != nil {
		if isPermanent(err) {
			s.fail(ctx, err)
		}
		return err
	}
	if err := s.confirm(ctx, n); err != nil {
		return rightsError(err)
	}
	s.memory.applyLog(known, n)
	return nil
}

// check returns an error if the update cannot be applied to the known view.
func (s *Server) check(known view, n logUpdate) error {
	switch {
	case n.format > len(steps):
		return fmt.Errorf("%w: found format %d, this version supports %d", ErrFormat, n.format, len(steps))
	case n.missing != 0:
		return lostError(n.missing)
	case known.batch == 0 && n.last() >= known.revision:
		return nil
	case known.revision < n.compacted: // Even if the known row remains, later deletions may have been compacted.
		return errBehind
	case n.same:
		return nil
	}
	return lostError(known.revision)
}

// applyLog adds new log entries to the current view. If n contains the whole log, applyLog replaces
// the view instead. It skips entries that another goroutine has already applied.
func (m *memory) applyLog(known view, n logUpdate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	whole, v := known.batch == 0, m.view
	switch {
	case whole && n.last() < v.revision:
		return // The memory is already newer.
	case whole:
		v = emptyView()
	default:
		for len(n.items) > 0 && n.items[0].revision <= v.revision {
			n.items = n.items[1:]
		}
	}
	if len(n.items) == 0 && n.compacted <= v.first {
		return
	}
	if !whole {
		v = m.cloneLocked()
	}
	for _, i := range n.items {
		previous := v.set(i)
		if i.revision >= n.compacted {
			v.addHistory(event{i, previous})
		}
		v.revision, v.batch = i.revision, n.batch
	}
	v.forget(n.compacted)
	m.publishLocked(v)
}

// publish applies committed changes to the in-memory state, unless they have already been read from
// the log.
func (m *memory) publish(c *changes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(c.made) == 0 || m.view.revision != c.base {
		return
	}
	v := c.view
	v.first, v.events, v.size = m.view.first, m.view.events, m.view.size
	v.batch = c.name
	v.addHistory(c.made...)
	m.publishLocked(v)
}

// fail makes the server reject all further requests, and closes the Failed channel. If data was
// lost, it also notifies the other servers.
func (s *Server) fail(ctx context.Context, why error) {
	s.ending.Do(func() {
		s.refusal.Store(&why)
		close(s.failed)
		if known, _ := s.memory.now(); errors.Is(why, ErrLost) {
			s.running.Go(func() {
				if err := s.markLost(ctx, known.revision); err != nil {
					klog.FromContext(ctx).Error(err, "Failed to notify the other servers of the data loss")
				}
			})
		}
	})
}

// markLost writes the missing revision to the store, which makes all servers reject the store.
func (s *Server) markLost(ctx context.Context, missing int64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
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
