package pgetcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// version is etcd's whose API this is.
const version = "3.7.0"

// Usage is what the store takes in the database.
type Usage struct {
	// Bytes of its tables, with all that belongs to them.
	Bytes int64
	// Rows of the log, and DeadRows that a vacuum has yet to remove, as PostgreSQL estimates them.
	Rows, DeadRows int64
}

// Usage asks PostgreSQL.
func (s *Server) Usage(ctx context.Context) (u Usage, err error) {
	err = s.queryRow(ctx, `SELECT pg_total_relation_size('log') + pg_total_relation_size('lease'),
		coalesce(pg_stat_get_live_tuples('log'::regclass), 0), coalesce(pg_stat_get_dead_tuples('log'::regclass), 0)`,
		nil, &u.Bytes, &u.Rows, &u.DeadRows)
	return u, err
}

// Status implements the API's Maintenance.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	u, err := s.Usage(ctx)
	return &pb.StatusResponse{Header: s.header(), Version: version, Leader: 1, RaftTerm: 1, DbSize: u.Bytes, DbSizeInUse: u.Bytes}, toGRPC(err)
}

// MemberList implements the API's Cluster. Whoever asks is where he needs to be.
func (s *Server) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: s.header(), Members: []*pb.Member{{ID: 1, Name: "pgetcd"}}}, nil
}
