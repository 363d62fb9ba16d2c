package pgetcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// version is the etcd version whose API this package implements.
const version = "3.7.0"

// Usage describes the size of the store in the database.
type Usage struct {
	// Bytes is the size of the tables, including their indexes and TOAST data.
	Bytes int64
	// Rows and DeadRows are PostgreSQL's estimates of the log's live rows and of its rows that
	// await a vacuum.
	Rows, DeadRows int64
}

// Usage queries PostgreSQL for the size of the store.
func (s *Server) Usage(ctx context.Context) (u Usage, err error) {
	err = s.queryRow(ctx, `SELECT pg_total_relation_size('log') + pg_total_relation_size('lease'),
		coalesce(pg_stat_get_live_tuples('log'::regclass), 0), coalesce(pg_stat_get_dead_tuples('log'::regclass), 0)`,
		nil, &u.Bytes, &u.Rows, &u.DeadRows)
	return u, err
}

// Status implements pb.MaintenanceServer.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	u, err := s.Usage(ctx)
	return &pb.StatusResponse{Header: s.header(), Version: version, Leader: 1, RaftTerm: 1, DbSize: u.Bytes, DbSizeInUse: u.Bytes}, toGRPC(err)
}

// MemberList implements pb.ClusterServer. It returns a single member without URLs, because clients
// need no other endpoint.
func (s *Server) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: s.header(), Members: []*pb.Member{{ID: 1, Name: "pgetcd"}}}, nil
}
