package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// storeRounds is the number of samples of each side.
	storeRounds = 7
	// storeCallers is the number of concurrent callers in the parallel measurements.
	storeCallers = 32
	// storeKeys is the number of stored keys for single-key operations. storeList is the number of
	// additional keys for list operations.
	storeKeys, storeList = 8000, 1000
)

var stored []measure.Row

// storeCall is an operation to measure. Each sample runs it n times, divided among the concurrent
// callers.
type storeCall struct {
	what       string
	n, callers int
	goal       string
	where      string
	do         func(ctx context.Context, c storeSide, i int) error
}

var kibibyte = strings.Repeat("x", 1024)

func storeKey(i int) string { return fmt.Sprint("/many/", i%storeKeys) }

func storeCalls() []storeCall {
	list := func(ctx context.Context, c storeSide, opts ...clientv3.OpOption) error {
		r, err := c.Get(ctx, "/list/", append(opts, clientv3.WithPrefix())...)
		if err == nil && len(r.Kvs) != storeList {
			err = fmt.Errorf("listed %d keys, want %d", len(r.Kvs), storeList)
		}
		return err
	}
	put := func(ctx context.Context, c storeSide, i int) error {
		_, err := c.Put(ctx, storeKey(i), kibibyte)
		return err
	}
	get := func(ctx context.Context, c storeSide, i int) error {
		_, err := c.Get(ctx, storeKey(i))
		return err
	}
	return []storeCall{
		{"A put", 300, 1, "≤ 1.5", "the flush of the log", put},
		{fmt.Sprintf("A put, %d in parallel", storeCallers), 4000, storeCallers, "≤ 1.25 (0.8 of the throughput)", "one flush for all waiting writes", put},
		{fmt.Sprintf("A get and a conditional transaction, %d at once", storeCallers), 3000, storeCallers, "≤ 1.5", "the same", func(ctx context.Context, c storeSide, i int) error {
			r, err := c.Get(ctx, storeKey(i))
			if err != nil {
				return err
			}
			_, err = c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(storeKey(i)), "=", r.Kvs[0].ModRevision)).
				Then(clientv3.OpPut(storeKey(i), kibibyte)).Else(clientv3.OpGet(storeKey(i))).Commit()
			return err
		}},
		{"A get", 1000, 1, "≤ 1.5", "one PostgreSQL query that checks for new writes", get},
		{fmt.Sprintf("A get, %d in parallel", storeCallers), 8000, storeCallers, "≤ 1.5", "one such query for all waiting reads", get},
		{fmt.Sprintf("A list of %d", storeList), 50, 1, "≤ 1.5", "gRPC", func(ctx context.Context, c storeSide, _ int) error { return list(ctx, c) }},
		{"The same at a past revision", 50, 1, "≤ 1.5", "gRPC", func(ctx context.Context, c storeSide, _ int) error {
			now, err := c.Get(ctx, storeKey(0))
			if err != nil {
				return err
			}
			return list(ctx, c, clientv3.WithRev(now.Header.Revision-10))
		}},
		{"A put, until its watch event arrives", 300, 1, "≤ 1.5", "the put", func(ctx context.Context, c storeSide, _ int) error { return putToWatch(ctx, c, c.seen) }},
		{"The same with the watch on another server", 300, 1, "—", "PostgreSQL's notification, and a query for new rows; compared with a single etcd member", func(ctx context.Context, c storeSide, _ int) error { return putToWatch(ctx, c, c.elsewhere) }},
	}
}

// storeSide is a store client with two watches on watchedKey. The watch named "seen" connects to
// the same server as the client. The watch named "elsewhere" connects to another server of the same
// store.
type storeSide struct {
	*clientv3.Client
	seen, elsewhere clientv3.WatchChan
}

const watchedKey = "/watched"

// putToWatch writes watchedKey, and waits until the given watch delivers the event. The client's
// other watch receives the same event, which stays in that watch's queue.
func putToWatch(ctx context.Context, c storeSide, seen clientv3.WatchChan) error {
	r, err := c.Put(ctx, watchedKey, "")
	if err != nil {
		return err
	}
	for resp := range seen {
		if err := resp.Err(); err != nil {
			return err
		}
		if resp.Header.Revision >= r.Header.Revision && len(resp.Events) > 0 {
			return nil
		}
	}
	return errors.New("the watch ended")
}

// newStoreSide connects to the servers of a store, and fills the store.
func newStoreSide(b *testing.B, endpoints ...string) storeSide {
	b.Helper()
	var clients []*clientv3.Client
	for _, e := range endpoints {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{e}, DialTimeout: time.Minute, Logger: zap.NewNop()})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = c.Close() }) // the results are already recorded
		clients = append(clients, c)
	}
	s := storeSide{clients[0], clients[0].Watch(b.Context(), watchedKey), clients[len(clients)-1].Watch(b.Context(), watchedKey)}
	g, ctx := errgroup.WithContext(b.Context())
	g.SetLimit(storeCallers)
	for i := range storeKeys {
		g.Go(func() error {
			if i < storeList {
				if _, err := s.Put(ctx, fmt.Sprintf("/list/%04d", i), kibibyte); err != nil {
					return err
				}
			}
			_, err := s.Put(ctx, storeKey(i), kibibyte)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
	return s
}

// each runs one sample of the operation, and returns the total time divided by the number of calls.
func (c storeCall) each(ctx context.Context, on storeSide) (time.Duration, error) {
	g, ctx := errgroup.WithContext(ctx)
	begin := time.Now()
	for caller := range c.callers {
		g.Go(func() error {
			for i := caller; i < c.n; i += c.callers {
				if err := c.do(ctx, on, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := g.Wait()
	return time.Since(begin) / time.Duration(c.n), err
}

// BenchmarkStore compares the PostgreSQL store with etcd. Both are called through gRPC on a socket,
// and both sync each commit to disk.
func BenchmarkStore(b *testing.B) {
	dir := b.TempDir()
	etcd, err := localserver.StartEtcd(b.Context(), filepath.Join(dir, "etcd"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := etcd.Close(); err != nil {
			b.Error(err)
		}
	})
	config := pgetcd.Config{Database: testpostgres.New(b, "fsync=on").DSN()}
	ours := newStoreSide(b, servePostgres(b, config, filepath.Join(dir, "one")), servePostgres(b, config, filepath.Join(dir, "other")))
	theirs := newStoreSide(b, etcd.Endpoint())
	for _, call := range storeCalls() {
		var times [2]measure.Times
		for round := range storeRounds + 1 {
			for i, side := range []storeSide{ours, theirs} {
				took, err := call.each(b.Context(), side)
				if err != nil {
					b.Fatalf("%s: %v", call.what, err)
				}
				if round > 0 { // the first round is a warm-up
					times[i] = append(times[i], took)
				}
			}
		}
		r := measure.Row{
			What: call.what, Ours: measure.Round(times[0].Median()).String(), Theirs: "etcd: " + measure.Round(times[1].Median()).String(),
			Ratio: times[0].Median().Seconds() / times[1].Median().Seconds(), Goal: call.goal, Where: call.where,
		}
		stored = append(stored, r)
		r.Log(b)
	}
}

// servePostgres starts a server for the store on a Unix socket, and returns its endpoint.
func servePostgres(b *testing.B, c pgetcd.Config, socket string) string {
	b.Helper()
	s, err := pgetcd.Start(b.Context(), c)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(s.Close)
	var config net.ListenConfig
	l, err := config.Listen(b.Context(), "unix", socket)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(s.Serve(l))
	return "unix://" + socket
}

func storeSection() *measure.Section {
	return &measure.Section{
		Title: measure.Store,
		Intro: fmt.Sprintf("Measured on %s:\n"+
			"PostgreSQL 15 with two API servers, and a single-member etcd, on the same disk. %d keys with values of 1 KiB.", machine, storeKeys+storeList),
		Rows: stored,
	}
}
