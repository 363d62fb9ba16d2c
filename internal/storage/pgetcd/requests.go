package pgetcd

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// This file rejects the same requests as etcd does, with the same errors. The limits are etcd's
// defaults.
const (
	maxRequest = 3 << 19 // bytes per write request
	maxOps     = 128     // operations per transaction
)

func checkSize(r proto.Message, err error) error {
	if err == nil && proto.Size(r) > maxRequest {
		return rpctypes.ErrGRPCRequestTooLarge
	}
	return err
}

func checkRange(r *pb.RangeRequest) error {
	if len(r.Key) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	if pb.RangeRequest_SortOrder_name[int32(r.SortOrder)] == "" || pb.RangeRequest_SortTarget_name[int32(r.SortTarget)] == "" {
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return nil
}

func checkPut(r *pb.PutRequest) error {
	switch {
	case len(r.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case r.IgnoreValue && len(r.Value) != 0:
		return rpctypes.ErrGRPCValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return rpctypes.ErrGRPCLeaseProvided
	}
	return nil
}

func checkTxn(r *pb.TxnRequest) error {
	if err := checkOps(r, maxOps); err != nil {
		return err
	}
	for _, ops := range [][]*pb.RequestOp{r.Success, r.Failure} {
		if _, err := touchedBy(ops); err != nil {
			return err
		}
	}
	return nil
}

func checkOps(r *pb.TxnRequest, left int) error {
	n := max(len(r.Compare), len(r.Success), len(r.Failure))
	if n > left {
		return rpctypes.ErrGRPCTooManyOps
	}
	for _, c := range r.Compare {
		if len(c.Key) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
	}
	for _, ops := range [][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if err := checkOp(op, left-n); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *pb.RequestOp, left int) error {
	switch is := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return checkRange(is.RequestRange)
	case *pb.RequestOp_RequestPut:
		return checkPut(is.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		if len(is.RequestDeleteRange.Key) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
		return nil
	case *pb.RequestOp_RequestTxn:
		return checkOps(is.RequestTxn, left)
	}
	return rpctypes.ErrGRPCKeyNotFound
}

// writeSet contains the keys that a list of operations puts or deletes.
type writeSet struct {
	puts    map[string]bool
	deletes []span
}

// put adds a written key to the set. It returns an error if the transaction also writes or deletes
// that key elsewhere. The argument branch lists the keys that the transaction's other branch (Then
// or Else) writes. Those keys may be written again, because only one branch runs.
func (t *writeSet) put(key string, branch map[string]bool) error {
	if t.puts[key] && !branch[key] {
		return rpctypes.ErrGRPCDuplicateKey
	}
	for _, s := range t.deletes {
		if s.has([]byte(key)) {
			return rpctypes.ErrGRPCDuplicateKey
		}
	}
	t.puts[key] = true
	return nil
}

func touchedBy(ops []*pb.RequestOp) (*writeSet, error) {
	t := &writeSet{puts: map[string]bool{}}
	for _, op := range ops {
		if d := op.GetRequestDeleteRange(); d != nil {
			t.deletes = append(t.deletes, keysOf(d.Key, d.RangeEnd))
		}
	}
	for _, op := range ops {
		if nested := op.GetRequestTxn(); nested != nil {
			if err := t.nest(nested); err != nil {
				return nil, err
			}
		}
	}
	for _, op := range ops {
		if p := op.GetRequestPut(); p != nil {
			if err := t.put(string(p.Key), nil); err != nil {
				return nil, err
			}
		}
	}
	return t, nil
}

func (t *writeSet) nest(r *pb.TxnRequest) error {
	then, err := touchedBy(r.Success)
	if err != nil {
		return err
	}
	other, err := touchedBy(r.Failure)
	if err != nil {
		return err
	}
	for key := range then.puts {
		if err := t.put(key, nil); err != nil {
			return err
		}
	}
	for key := range other.puts {
		if err := t.put(key, then.puts); err != nil {
			return err
		}
	}
	t.deletes = append(append(t.deletes, then.deletes...), other.deletes...)
	return nil
}
