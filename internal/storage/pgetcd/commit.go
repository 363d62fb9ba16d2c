package pgetcd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/lease"
	"k8s.io/klog/v2"
)

const (
	// maxBatch is how many waiting transactions one commit carries.
	maxBatch = 512
	// patience is how long a request waits for PostgreSQL: as long as etcd's for a leader.
	patience = 7 * time.Second
	// firstPause is between two attempts; it doubles up to longestPause.
	firstPause, longestPause = 50 * time.Millisecond, time.Second
)

// lockSQL takes the log's lock, until the transaction ends, and tells the other servers then.
const lockSQL = "SELECT pg_advisory_xact_lock($1), pg_notify($2, $3)"

// appendSQL does nothing where the log doesn't end at revision $10, or isn't to be written.
const appendSQL = `INSERT INTO log (revision, part, key, value, created, version, lease, replaced, batch)
SELECT *, $9::bigint FROM unnest($1::bigint[], $2::int[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bigint[], $7::bigint[], $8::bigint[])
WHERE (SELECT coalesce(max(revision), 1) FROM log) = $10 AND (SELECT format = $11 AND missing IS NULL FROM store)`

// write is a transaction that waits for its commit.
type write struct {
	apply  func(c *changes) error // may run several times; the last one counts
	leases []int64                // that it names
	// ends, where not 0, is a lease to end: where expired, only if its time has run out.
	ends    int64
	expired bool

	until time.Time
	err   error
	done  chan struct{}
}

// do hands a write to the writer and waits for its end.
func (s *Server) do(ctx context.Context, w *write) error {
	if why := s.UnusableReason(); why != nil {
		return why
	}
	w.until, w.done = time.Now().Add(patience), make(chan struct{})
	if err := handOver(ctx, s.ctx, s.writes, w, w.done); err != nil {
		return err
	}
	return w.err
}

// handOver gives one to who serves it, and waits for its end, or for that of the request or of the
// server.
func handOver[T any](ctx, server context.Context, to chan<- T, one T, done <-chan struct{}) error {
	select {
	case to <- one:
	case <-ctx.Done():
		return ctx.Err()
	case <-server.Done():
		return rpctypes.ErrGRPCStopped
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-server.Done():
		return rpctypes.ErrGRPCStopped
	}
}

// gather waits for one, and takes all that wait with it.
func gather[T any](ctx context.Context, waiting <-chan T) (all []T) {
	select {
	case first := <-waiting:
		all = append(all, first)
	case <-ctx.Done():
		return nil
	}
	for len(all) < maxBatch {
		select {
		case another := <-waiting:
			all = append(all, another)
		default:
			return all
		}
	}
	return all
}

// writer commits what waits together.
func (s *Server) writer(ctx context.Context) {
	for ctx.Err() == nil {
		batch := gather(ctx, s.writes)
		if len(batch) == 0 {
			return
		}
		s.commit(ctx, batch)
	}
}

// commit ends when all of a batch have their answers. What was sent and got none is looked for
// before anything is tried again.
func (s *Server) commit(ctx context.Context, batch []*write) {
	alone := s.contended || slices.ContainsFunc(batch, func(w *write) bool { return w.ends != 0 || len(w.leases) > 0 })
	var sent *changes
	var failure error
	for pause := firstPause; len(batch) > 0; pause = min(2*pause, longestPause) {
		attempt, cancel := context.WithTimeout(ctx, answers)
		done, unknown, err := s.try(attempt, batch, alone, sent)
		cancel()
		if done {
			finish(batch, nil)
			return
		}
		if ctx.Err() != nil {
			return // whoever waits sees that, too
		}
		alone = true
		if err == nil {
			s.contended = true
			continue
		}
		err = rightsError(s.config.diagnose(ctx, s.pool, err))
		klog.FromContext(ctx).V(2).Info("A commit failed, will try again", "err", err)
		sent = unknown
		if final(err) || Cause(err) != nil || Cause(failure) == nil { // a known cause is more useful than a later timeout
			failure = err
		}
		if batch = patient(batch, failure); len(batch) == 0 {
			klog.FromContext(ctx).Error(withCause(failure), "Failed to write to the database")
			return
		}
		time.Sleep(pause)
	}
}

func finish(batch []*write, err error) {
	for _, w := range batch {
		if err != nil {
			w.err = err
		}
		close(w.done)
	}
}

// patient keeps the writes that may still wait, and ends the others. Their outcome is unknown,
// as etcd's timeout says.
func patient(batch []*write, err error) (left []*write) {
	if final(err) {
		finish(batch, err)
		return nil
	}
	for _, w := range batch {
		if time.Now().Before(w.until) {
			left = append(left, w)
			continue
		}
		finish([]*write{w}, outage(err))
	}
	return left
}

// try commits a batch: at once if the log ends where the memory does, or alone, with the lock
// held since before the memory was brought up to date. Not done and without an error it was not
// the only one. unknown is there where an error leaves the outcome open.
func (s *Server) try(ctx context.Context, batch []*write, alone bool, sent *changes) (done bool, unknown *changes, err error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return false, sent, err
	}
	// Abandoned commits do not pile up: one holds the log's lock, and the others reach lock_timeout.
	state := commitStateOf(conn.Conn())
	state.keepWaiting.Store(true)
	defer func() {
		if err == nil {
			state.keepWaiting.Store(false)
		} else {
			_ = conn.Conn().Close(context.WithoutCancel(ctx)) // and so the pool drops it
		}
		conn.Release()
	}()
	if alone {
		return s.tryAlone(ctx, conn.Conn(), batch, sent)
	}
	c := s.memory.begin()
	c.run(batch)
	if len(c.made) == 0 { // an answer like a read's
		err := s.catchUp(ctx, conn)
		now, _ := s.memory.now()
		return err == nil && now.revision == c.base, nil, err
	}
	b := &pgx.Batch{}
	b.Queue(lockSQL, s.lock, s.channel, s.name)
	appended := c.append(b)
	if err := replicated(conn.Conn(), conn.SendBatch(ctx, b).Close()); err != nil {
		return false, c, err
	}
	if *appended == 0 {
		return false, nil, nil
	}
	s.memory.publish(c)
	return true, nil, nil
}

func (s *Server) tryAlone(ctx context.Context, conn *pgx.Conn, batch []*write, sent *changes) (done bool, unknown *changes, err error) {
	known, _ := s.memory.now()
	var committed bool
	b := &pgx.Batch{}
	b.Queue("BEGIN")
	b.Queue(lockSQL, s.lock, s.channel, s.name)
	if sent != nil {
		b.Queue("SELECT EXISTS (SELECT FROM log WHERE revision = $1 AND batch = $2)", sent.made[0].item.revision, sent.name).
			QueryRow(func(row pgx.Row) error { return row.Scan(&committed) })
	}
	leases := map[int64]bool{}
	queueLeases(b, batch, leases)
	b.Queue(newsSQL, known.revision, known.batch).Query(func(rows pgx.Rows) error { return s.learn(ctx, known, rows) })
	err = conn.SendBatch(ctx, b).Close()
	if errors.Is(err, errBehind) {
		err = s.readAll(ctx, conn, known.revision)
	}
	if err != nil {
		return false, sent, err
	}
	if committed { // and replicated, because learn has confirmed every new row
		_, err := conn.Exec(ctx, "ROLLBACK")
		return err == nil, sent, err
	}
	c := s.memory.begin()
	s.contended = c.base != known.revision
	c.leases = leases
	c.run(batch)
	b = &pgx.Batch{}
	if len(c.made) > 0 {
		unknown = c
		c.append(b)
	}
	b.Queue("COMMIT")
	if err := replicated(conn, conn.SendBatch(ctx, b).Close()); err != nil {
		return false, unknown, err
	}
	s.memory.publish(c)
	return true, nil, nil
}

// queueLeases asks which of the leases that a batch names are there, and ends those that are to.
func queueLeases(b *pgx.Batch, batch []*write, there map[int64]bool) {
	var named, ended, expired []int64
	for _, w := range batch {
		named = append(named, w.leases...)
		switch {
		case w.expired:
			expired = append(expired, w.ends)
		case w.ends != 0:
			ended = append(ended, w.ends)
		}
	}
	found := func(rows pgx.Rows) error {
		ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
		for _, id := range ids {
			there[id] = true
		}
		return err
	}
	if len(named) > 0 {
		b.Queue("SELECT id FROM lease WHERE id = ANY($1)", named).Query(found)
	}
	if len(ended)+len(expired) > 0 {
		b.Queue("DELETE FROM lease WHERE id = ANY($1) OR id = ANY($2) AND ends < clock_timestamp() RETURNING id", ended, expired).Query(found)
	}
}

// run a batch, one transaction after the other.
func (c *changes) run(batch []*write) {
	for _, w := range batch {
		w.err = nil
		switch {
		case w.ends != 0 && !c.leases[w.ends]:
			w.err = lease.ErrLeaseNotFound
		case w.ends != 0:
			c.revoke(w.ends)
		default:
			w.err = w.apply(c)
		}
		c.next()
	}
}

// append queues what writes the changes to the log. It tells how many rows that were.
func (c *changes) append(b *pgx.Batch) *int64 {
	n := len(c.made)
	revisions, parts, keys, values := make([]int64, n), make([]int32, n), make([][]byte, n), make([][]byte, n)
	created, versions, leases, replaced := make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n)
	for k, e := range c.made {
		i := e.item
		revisions[k], keys[k], values[k], created[k], versions[k], leases[k] = i.revision, i.key, i.value, i.create, i.version, i.lease
		if values[k] == nil {
			values[k] = []byte{} // not NULL
		}
		if keys[k] == nil {
			keys[k] = []byte{}
		}
		if k > 0 && revisions[k-1] == revisions[k] {
			parts[k] = parts[k-1] + 1
		}
		if e.previous != nil {
			replaced[k] = e.previous.revision
		}
	}
	appended := new(int64)
	b.Queue(appendSQL, revisions, parts, keys, values, created, versions, leases, replaced, c.name, c.base, len(steps)).
		Exec(func(tag pgconn.CommandTag) error {
			*appended = tag.RowsAffected()
			return nil
		})
	return appended
}
