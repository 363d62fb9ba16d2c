package pgetcd

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

// leap is over how many revisions a start goes: more than the last seconds of a database that
// was lost can have had.
const leap = 1_000_000

// Config of a server.
type Config struct {
	// Database is its address, as Parse takes it.
	Database string
	// Schema has the tables. "": Schema.
	Schema string
	// Progress is between two notifications of progress, which bookmarks of quiet resources
	// follow. 0: 5 seconds.
	Progress time.Duration
}

func (c *Config) complete() {
	if c.Schema == "" {
		c.Schema = Schema
	}
	if c.Progress == 0 {
		c.Progress = 5 * time.Second
	}
}

// lock is the number of the store's advisory lock.
func (c *Config) lock() int64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte("pgetcd/" + c.Schema)) // it never fails
	return int64(h.Sum64())
}

// Server is one of any number on a database. Start makes it.
type Server struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer

	config    Config
	lock      int64
	channel   string // of notifications
	name      string // in them
	pool      *pgxpool.Pool
	memory    *memory
	writes    chan *write
	looks     chan *syncRequest
	contended bool                      // the writer's: others write, too
	since     atomic.Pointer[time.Time] // when the connection that listens was made; nil: there is none

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	ending  sync.Once
	refusal atomic.Pointer[error] // why the store can't be used; nil: it can
	failed  chan struct{}
}

// Start makes the tables where they are missing, reads the store, and runs until Close. It fails
// where the database can't be reached or can't be used.
func Start(ctx context.Context, c Config) (_ *Server, err error) {
	c.complete()
	if err := c.checkConnection(ctx); err != nil {
		return nil, fmt.Errorf("database: %w", withCause(err))
	}
	if err := Migrate(ctx, c); err != nil {
		return nil, fmt.Errorf("database: %w", withCause(err))
	}
	s := &Server{
		config: c, lock: c.lock(), channel: "pgetcd_" + c.Schema, name: strconv.FormatInt(rand.Int64(), 36),
		memory: newMemory(), writes: make(chan *write, maxBatch), looks: make(chan *syncRequest, maxBatch), failed: make(chan struct{}),
	}
	s.ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	defer func() {
		if err != nil {
			s.Close()
			err = fmt.Errorf("database: %w", withCause(err))
		}
	}()
	if s.pool, err = c.pool(s.ctx); err != nil {
		return nil, err
	}
	if err := s.readAll(ctx, s.pool, 0); err != nil {
		return nil, err
	}
	for _, part := range []func(context.Context){s.writer, s.reader, s.listen, s.reap} {
		s.running.Go(func() { part(s.ctx) })
	}
	if err := s.leap(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// leap leaves the revisions behind that were given out and are missing now, if there are any. The
// mark is a key that no client can name.
func (s *Server) leap(ctx context.Context) error {
	return s.do(ctx, &write{apply: func(c *changes) error {
		if c.revision > 1 {
			c.revision += leap
			c.Put(nil, []byte(s.name), 0)
		}
		return nil
	}})
}

// Failed is closed if the store can't be used any more.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// UnusableReason is why that is; nil: it can be used.
func (s *Server) UnusableReason() error {
	if why := s.refusal.Load(); why != nil {
		return *why
	}
	return nil
}

// Name tells the servers on a store apart.
func (s *Server) Name() string { return s.name }

// Close ends the server and waits for it.
func (s *Server) Close() {
	s.stop()
	s.running.Wait()
	if s.pool != nil {
		s.pool.Close()
	}
}

// Serve the API on a listener, until the returned function is called.
func (s *Server) Serve(l net.Listener) (stop func()) {
	g := grpc.NewServer(grpc.MaxRecvMsgSize(maxRequest+512<<10), grpc.MaxSendMsgSize(math.MaxInt32), grpc.MaxConcurrentStreams(math.MaxUint32),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}))
	pb.RegisterKVServer(g, s)
	pb.RegisterWatchServer(g, s)
	pb.RegisterLeaseServer(g, s)
	pb.RegisterMaintenanceServer(g, s)
	pb.RegisterClusterServer(g, s)
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := g.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			s.end(s.ctx, err)
		}
	}()
	return func() {
		g.Stop()
		<-served
	}
}

func header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: 1, MemberId: 1, RaftTerm: 1, Revision: revision}
}

// header tells the revision that this server knows.
func (s *Server) header() *pb.ResponseHeader {
	is, _ := s.memory.now()
	return header(is.revision)
}
