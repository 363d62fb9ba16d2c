package pgetcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/txn"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// streamChunkSize is the number of keys in each RangeStream message.
const streamChunkSize = 1000

var nop = zap.NewNop()

// keysOf converts a request's key range to a span. If the argument end is empty, the span is a
// single key. If it is a single zero byte, the span has no upper bound.
func keysOf(key, end []byte) span {
	switch {
	case len(end) == 0:
		return span{key, nil}
	case len(end) == 1 && end[0] == 0:
		return span{key, []byte{}}
	}
	return span{key, end}
}

// view returns the view that serves a read. Only a serializable read may get a stale view.
func (s *Server) view(ctx context.Context, serializable bool) (view, error) {
	if serializable {
		v, _ := s.memory.now()
		return v, nil
	}
	return s.current(ctx)
}

// Range implements pb.KVServer.
func (s *Server) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if err := checkRange(r); err != nil {
		return nil, err
	}
	v, err := s.view(ctx, r.Serializable)
	if err != nil {
		return nil, toGRPC(err)
	}
	resp, _, err := txn.Range(ctx, nop, reading(v), r, true)
	if err != nil {
		return nil, toGRPC(err)
	}
	resp.Header = header(resp.Header.Revision)
	return resp, nil
}

// RangeStream implements pb.KVServer. It reads like Range, and sends the result in chunks.
func (s *Server) RangeStream(r *pb.RangeRequest, stream pb.KV_RangeStreamServer) error {
	if txn.HasRevisionFilters(r) || !txn.IsDefaultOrdering(r.SortTarget, r.SortOrder) {
		return status.Error(codes.Unimplemented, "RangeStream does not support filtering or sorting")
	}
	resp, err := s.Range(stream.Context(), r)
	if err != nil {
		return err
	}
	for len(resp.Kvs) > streamChunkSize {
		if err := stream.Send(&pb.RangeStreamResponse{RangeResponse: &pb.RangeResponse{Kvs: resp.Kvs[:streamChunkSize]}}); err != nil {
			return err
		}
		resp.Kvs = resp.Kvs[streamChunkSize:]
	}
	return stream.Send(&pb.RangeStreamResponse{RangeResponse: resp})
}

// Put implements pb.KVServer.
func (s *Server) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := checkSize(r, checkPut(r)); err != nil {
		return nil, err
	}
	var resp *pb.PutResponse
	w := &write{apply: func(c *changes) (err error) {
		resp, _, err = txn.Put(s.ctx, nop, lessor{leases: c.leases}, c, r)
		return err
	}}
	if r.Lease != 0 {
		w.leases = []int64{r.Lease}
	}
	if err := s.do(ctx, w); err != nil {
		return nil, toGRPC(err)
	}
	resp.Header = header(resp.Header.Revision)
	return resp, nil
}

// DeleteRange implements pb.KVServer.
func (s *Server) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	if len(r.Key) == 0 {
		return nil, rpctypes.ErrGRPCEmptyKey
	}
	var resp *pb.DeleteRangeResponse
	err := s.do(ctx, &write{apply: func(c *changes) (err error) {
		resp, _, err = txn.DeleteRange(s.ctx, nop, c, r)
		return err
	}})
	if err != nil {
		return nil, toGRPC(err)
	}
	resp.Header = header(resp.Header.Revision)
	return resp, nil
}

// Txn implements pb.KVServer.
func (s *Server) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := checkSize(r, checkTxn(r)); err != nil {
		return nil, err
	}
	var resp *pb.TxnResponse
	run := func(c *changes) (err error) {
		resp, _, err = txn.Txn(s.ctx, nop, r, false, c, lessor{leases: c.leases}, false)
		return err
	}
	var err error
	if txn.IsTxnReadonly(r) {
		var v view
		if v, err = s.view(ctx, txn.IsTxnSerializable(r)); err == nil {
			err = run(reading(v))
		}
	} else {
		err = s.do(ctx, &write{apply: run, leases: leasesOf(r, nil)})
	}
	if err != nil {
		return nil, toGRPC(err)
	}
	resp.Header = header(resp.Header.Revision)
	return resp, nil
}

// leasesOf appends the lease IDs of a transaction's put operations to the given slice.
func leasesOf(r *pb.TxnRequest, all []int64) []int64 {
	for _, ops := range [][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if p := op.GetRequestPut(); p.GetLease() != 0 {
				all = append(all, p.Lease)
			}
			if t := op.GetRequestTxn(); t != nil {
				all = leasesOf(t, all)
			}
		}
	}
	return all
}
