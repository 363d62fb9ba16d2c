package pgetcd

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"k8s.io/klog/v2"
)

// Leases use only PostgreSQL's clock, so the clocks of the servers do not matter. Before a server
// may expire a lease, its database connection must have lasted for the lease's whole TTL. This
// gives holders time to renew their leases after a database outage.

const (
	// maxTTL is etcd's maximum TTL, in seconds.
	maxTTL = 9_000_000_000
	// reapInterval is how often a server checks for expired leases.
	reapInterval = 500 * time.Millisecond
)

// LeaseGrant implements pb.LeaseServer.
func (s *Server) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	id, ttl := r.ID, max(r.TTL, 1)
	if ttl > maxTTL {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	if id == 0 {
		id = rand.Int64N(1<<62) + 1
	}
	err := s.queryRow(ctx, "INSERT INTO lease VALUES ($1, $2::bigint, clock_timestamp() + $2::bigint * interval '1 second') ON CONFLICT DO NOTHING RETURNING id",
		[]any{id, ttl}, &id)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, rpctypes.ErrGRPCLeaseExist
	}
	if err != nil {
		return nil, toGRPC(err)
	}
	return &pb.LeaseGrantResponse{Header: s.header(), ID: id, TTL: ttl}, nil
}

// LeaseRevoke implements pb.LeaseServer.
func (s *Server) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if err := s.do(ctx, &write{revokes: r.ID}); err != nil {
		return nil, toGRPC(err)
	}
	return &pb.LeaseRevokeResponse{Header: s.header()}, nil
}

// LeaseKeepAlive implements pb.LeaseServer.
func (s *Server) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		resp := &pb.LeaseKeepAliveResponse{Header: s.header(), ID: r.ID}
		// This also renews a lease that has expired but has not been deleted yet. That is safe,
		// because the deletion checks the expiry time again.
		err = s.queryRow(stream.Context(), "UPDATE lease SET ends = clock_timestamp() + ttl * interval '1 second' WHERE id = $1 RETURNING ttl", []any{r.ID}, &resp.TTL)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return toGRPC(err)
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
}

// LeaseTimeToLive implements pb.LeaseServer.
func (s *Server) LeaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	resp := &pb.LeaseTimeToLiveResponse{ID: r.ID}
	err := s.queryRow(ctx, "SELECT ttl, greatest(extract(epoch FROM ends - clock_timestamp()), 0)::bigint FROM lease WHERE id = $1",
		[]any{r.ID}, &resp.GrantedTTL, &resp.TTL)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		resp.TTL = -1
	case err != nil:
		return nil, toGRPC(err)
	case r.Keys:
		v, err := s.current(ctx)
		if err != nil {
			return nil, toGRPC(err)
		}
		v.leased.AscendRange(&item{lease: r.ID}, &item{lease: r.ID + 1}, func(i *item) bool {
			resp.Keys = append(resp.Keys, i.key)
			return true
		})
	}
	resp.Header = s.header()
	return resp, nil
}

// LeaseLeases implements pb.LeaseServer.
func (s *Server) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	resp := &pb.LeaseLeasesResponse{Header: s.header()}
	rows, err := s.pool.Query(ctx, "SELECT id FROM lease ORDER BY id")
	if err != nil {
		return nil, toGRPC(err)
	}
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	for _, id := range ids {
		resp.Leases = append(resp.Leases, &pb.LeaseStatus{ID: id})
	}
	return resp, toGRPC(err)
}

// reap revokes expired leases until ctx is canceled.
func (s *Server) reap(ctx context.Context) {
	tick := time.NewTicker(reapInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		ids, err := s.expired(ctx)
		if err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).V(2).Info("Failed to check for expired leases, retrying", "err", err)
		}
		var ending sync.WaitGroup
		for _, id := range ids {
			// Errors are ignored. Either the lease was renewed or revoked meanwhile, or the next
			// check finds it again.
			ending.Go(func() { _ = s.do(ctx, &write{revokes: id, expired: true}) })
		}
		ending.Wait()
	}
}

func (s *Server) expired(ctx context.Context) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := s.pool.Query(ctx, "SELECT id FROM lease WHERE ends < clock_timestamp() AND ttl <= $1 LIMIT 1000", int64(s.connected()/time.Second))
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[int64])
}
