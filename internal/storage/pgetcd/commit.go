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
	// maxBatch is the maximum number of transactions in one commit.
	maxBatch = 512
	// requestTimeout is how long a request waits for PostgreSQL. It matches the time that an etcd
	// request waits for a leader.
	requestTimeout = 7 * time.Second
	// firstPause is the initial delay between attempts. The delay doubles up to longestPause.
	firstPause, longestPause = 50 * time.Millisecond, time.Second
)

// lockSQL locks the log until the end of the transaction, and notifies the other servers on commit.
const lockSQL = "SELECT pg_advisory_xact_lock($1), pg_notify($2, $3)"

// appendSQL appends rows to the log. It inserts the rows only if all of these conditions hold:
//   - The log ends at revision $10.
//   - The store's format is $11.
//   - The store is not marked as having lost data.
const appendSQL = `INSERT INTO log (revision, part, key, value, created, version, lease, replaced, batch)
SELECT *, $9::bigint FROM unnest($1::bigint[], $2::int[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bigint[], $7::bigint[], $8::bigint[])
WHERE (SELECT coalesce(max(revision), 1) FROM log) = $10 AND (SELECT format = $11 AND missing IS NULL FROM store)`

// write is a transaction that is waiting to be committed.
type write struct {
	apply  func(c *changes) error // may run several times; only the last run takes effect
	leases []int64                // leases that the transaction refers to
	// revokes is the ID of a lease to revoke, or 0. If the expired field is true, the lease is
	// revoked only if it has expired.
	revokes int64
	expired bool

	until time.Time
	err   error
	done  chan struct{}
}

// do passes a write to the writer goroutine and waits for the result.
func (s *Server) do(ctx context.Context, w *write) error {
	if why := s.UnusableReason(); why != nil {
		return why
	}
	w.until, w.done = time.Now().Add(requestTimeout), make(chan struct{})
	if err := submit(ctx, s.ctx, s.writes, w, w.done); err != nil {
		return err
	}
	return w.err
}

// submit sends a request to the goroutine that serves it. It waits until the request is done, ctx
// is canceled or the server stops.
func submit[T any](ctx, server context.Context, to chan<- T, one T, done <-chan struct{}) error {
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

// gather waits for one request, and returns it with any others that are queued, up to maxBatch.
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

// writer commits queued writes in batches until ctx is canceled.
func (s *Server) writer(ctx context.Context) {
	for ctx.Err() == nil {
		batch := gather(ctx, s.writes)
		if len(batch) == 0 {
			return
		}
		s.commit(ctx, batch)
	}
}

// commit retries a batch until every write in the batch has a result. If the outcome of an attempt
// is unknown, the next attempt first checks whether the batch was committed.
func (s *Server) commit(ctx context.Context, batch []*write) {
	exclusive := s.contended || slices.ContainsFunc(batch, func(w *write) bool { return w.revokes != 0 || len(w.leases) > 0 })
	var sent *changes
	var failure error
	for pause := firstPause; len(batch) > 0; pause = min(2*pause, longestPause) {
		attempt, cancel := context.WithTimeout(ctx, queryTimeout)
		done, unknown, err := s.try(attempt, batch, exclusive, sent)
		cancel()
		if done {
			finish(batch, nil)
			return
		}
		if ctx.Err() != nil {
			return // The waiting callers also see that the server has stopped.
		}
		exclusive = true
		if err == nil {
			s.contended = true
			continue
		}
		err = rightsError(s.config.diagnose(ctx, s.pool, err))
		klog.FromContext(ctx).V(2).Info("A commit failed, will try again", "err", err)
		sent = unknown
		if isPermanent(err) || Cause(err) != nil || Cause(failure) == nil { // A known cause is more useful than a later timeout.
			failure = err
		}
		if batch = retryable(batch, failure); len(batch) == 0 {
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

// retryable returns the writes that have not timed out, and reports an error to the other writes. A
// write that has timed out may or may not have been committed. The same is true in etcd.
func retryable(batch []*write, err error) (left []*write) {
	if isPermanent(err) {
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

// try makes one attempt to commit a batch. If exclusive is false, the commit is optimistic: it
// succeeds only if the in-memory state already has every revision of the log. If exclusive is true,
// try calls tryExclusive, which locks the log before it updates the in-memory state.
//
// If done is false and err is nil, another server wrote first. After an error, the result named
// unknown holds the changes that may or may not have been committed.
func (s *Server) try(ctx context.Context, batch []*write, exclusive bool, sent *changes) (done bool, unknown *changes, err error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return false, sent, err
	}
	// If the server abandons this commit, let PostgreSQL keep waiting for the standbys. Abandoned
	// commits do not accumulate in PostgreSQL. One of them holds the log's lock, so the others fail
	// after lock_timeout.
	state := commitStateOf(conn.Conn())
	state.keepWaiting.Store(true)
	defer func() {
		if err == nil {
			state.keepWaiting.Store(false)
		} else {
			_ = conn.Conn().Close(context.WithoutCancel(ctx)) // The pool discards closed connections.
		}
		conn.Release()
	}()
	if exclusive {
		return s.tryExclusive(ctx, conn.Conn(), batch, sent)
	}
	c := s.memory.begin()
	c.run(batch)
	if len(c.made) == 0 { // Nothing changed, so only check that the view was current, as for a read.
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

func (s *Server) tryExclusive(ctx context.Context, conn *pgx.Conn, batch []*write, sent *changes) (done bool, unknown *changes, err error) {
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
	b.Queue(logUpdateSQL, known.revision, known.batch).Query(func(rows pgx.Rows) error { return s.applyLog(ctx, known, rows) })
	err = conn.SendBatch(ctx, b).Close()
	if errors.Is(err, errBehind) {
		err = s.readAll(ctx, conn, known.revision)
	}
	if err != nil {
		return false, sent, err
	}
	if committed { // The commit is also replicated, because applyLog has confirmed every new row.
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

// queueLeases queues statements that look up the batch's leases. It also queues statements that
// delete revoked and expired leases. Each lookup that finds a lease adds the lease's ID to the
// given map.
func queueLeases(b *pgx.Batch, batch []*write, existing map[int64]bool) {
	var named, revoked, expired []int64
	for _, w := range batch {
		named = append(named, w.leases...)
		switch {
		case w.expired:
			expired = append(expired, w.revokes)
		case w.revokes != 0:
			revoked = append(revoked, w.revokes)
		}
	}
	found := func(rows pgx.Rows) error {
		ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
		for _, id := range ids {
			existing[id] = true
		}
		return err
	}
	if len(named) > 0 {
		b.Queue("SELECT id FROM lease WHERE id = ANY($1)", named).Query(found)
	}
	if len(revoked)+len(expired) > 0 {
		b.Queue("DELETE FROM lease WHERE id = ANY($1) OR id = ANY($2) AND ends < clock_timestamp() RETURNING id", revoked, expired).Query(found)
	}
}

// run applies the transactions of a batch in order.
func (c *changes) run(batch []*write) {
	for _, w := range batch {
		w.err = nil
		switch {
		case w.revokes != 0 && !c.leases[w.revokes]:
			w.err = lease.ErrLeaseNotFound
		case w.revokes != 0:
			c.revoke(w.revokes)
		default:
			w.err = w.apply(c)
		}
		c.next()
	}
}

// append queues the statement that writes the changes to the log. The result holds the number of
// inserted rows once the statement has run.
func (c *changes) append(b *pgx.Batch) *int64 {
	n := len(c.made)
	revisions, parts, keys, values := make([]int64, n), make([]int32, n), make([][]byte, n), make([][]byte, n)
	created, versions, leases, replaced := make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n)
	for k, e := range c.made {
		i := e.item
		revisions[k], keys[k], values[k], created[k], versions[k], leases[k] = i.revision, i.key, i.value, i.create, i.version, i.lease
		if values[k] == nil {
			values[k] = []byte{} // pgx would send a nil slice as NULL.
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
