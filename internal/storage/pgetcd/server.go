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

// revisionGap is the number of revisions that a server skips when it starts. If the database loses
// its last few seconds of commits, the lost revisions fit within this gap.
const revisionGap = 1_000_000

// Config configures a Server.
type Config struct {
	// Database is the database's address, in a form that Parse accepts.
	Database string
	// Schema is the schema that contains the tables. It defaults to the constant Schema.
	Schema string
	// Progress is the interval between progress notifications, which drive the watch bookmarks of
	// idle resources. It defaults to 5 seconds.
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

// lock returns the key of the store's advisory lock.
func (c *Config) lock() int64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte("pgetcd/" + c.Schema)) // Writing to a hash never fails.
	return int64(h.Sum64())
}

// Server serves the etcd API from a database, which any number of Servers can share. Create one
// with Start.
type Server struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer

	config    Config
	lock      int64
	channel   string // channel for LISTEN and NOTIFY
	name      string // identifies this server in notifications
	pool      *pgxpool.Pool
	memory    *memory
	writes    chan *write
	syncs     chan *syncRequest
	contended bool                      // other servers are writing; used only by the writer goroutine
	since     atomic.Pointer[time.Time] // when the listener connected, or nil if it is disconnected

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	ending  sync.Once
	refusal atomic.Pointer[error] // why the store is unusable, or nil
	failed  chan struct{}
}

// Start creates any missing tables, loads the store, and returns a Server that runs until Close is
// called. It fails if the database is unreachable or unusable.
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
		memory: newMemory(), writes: make(chan *write, maxBatch), syncs: make(chan *syncRequest, maxBatch), failed: make(chan struct{}),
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
	if err := s.skipRevisions(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// skipRevisions advances the revision past any revisions that were issued and then lost. To store
// the new revision, it writes a value under the empty key. Clients cannot use that key.
func (s *Server) skipRevisions(ctx context.Context) error {
	return s.do(ctx, &write{apply: func(c *changes) error {
		if c.revision > 1 {
			c.revision += revisionGap
			c.Put(nil, []byte(s.name), 0)
		}
		return nil
	}})
}

// Failed returns a channel that is closed when the store becomes unusable.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// UnusableReason returns the error that made the store unusable, or nil.
func (s *Server) UnusableReason() error {
	if why := s.refusal.Load(); why != nil {
		return *why
	}
	return nil
}

// Name returns an identifier that is unique among the store's servers.
func (s *Server) Name() string { return s.name }

// Close stops the server and waits for its goroutines to exit.
func (s *Server) Close() {
	s.stop()
	s.running.Wait()
	if s.pool != nil {
		s.pool.Close()
	}
}

// Serve serves the API on a listener until the returned function is called.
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
			s.fail(s.ctx, err)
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

// header returns a response header with this server's latest revision.
func (s *Server) header() *pb.ResponseHeader {
	v, _ := s.memory.now()
	return header(v.revision)
}
