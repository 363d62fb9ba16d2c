//go:build postgres

package pgetcd_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// requests is a generator of random requests. It uses a few keys that share a prefix.
type requests struct {
	*rand.Rand
	prefix   string
	revision int64 // revision of the last response
	leases   []int64
}

func (r *requests) one(of int) bool { return r.IntN(of) == 0 }

func (r *requests) key() []byte { return []byte(r.prefix + string(rune('a'+r.IntN(6)))) }

// keys returns a random range: a single key, the whole prefix, a bounded range or an unbounded
// range.
func (r *requests) keys() (key, end []byte) {
	switch r.IntN(4) {
	case 0:
		return []byte(r.prefix), []byte(clientv3.GetPrefixRangeEnd(r.prefix))
	case 1:
		return r.key(), r.key()
	case 2:
		return r.key(), []byte{0}
	}
	return r.key(), nil
}

func (r *requests) get() *pb.RangeRequest {
	q := &pb.RangeRequest{KeysOnly: r.one(5), CountOnly: r.one(5)}
	q.Key, q.RangeEnd = r.keys()
	if r.one(3) {
		q.Limit = int64(r.IntN(4))
	}
	if r.one(3) {
		q.Revision = max(r.revision-int64(r.IntN(12))+1, 0)
	}
	if r.one(3) {
		q.SortTarget, q.SortOrder = pb.RangeRequest_SortTarget(r.IntN(5)), pb.RangeRequest_SortOrder(r.IntN(3))
	}
	if r.one(5) {
		q.MinModRevision, q.MaxCreateRevision = max(r.revision-5, 0), max(r.revision-3, 0)
	}
	return q
}

func (r *requests) put() *pb.PutRequest {
	q := &pb.PutRequest{Key: r.key(), Value: fmt.Append(nil, r.IntN(50)), PrevKv: r.one(3)}
	switch r.IntN(6) {
	case 0:
		q.Lease = r.leases[r.IntN(len(r.leases))]
	case 1:
		q.IgnoreValue, q.Value = true, nil
	case 2:
		q.IgnoreLease = true
	}
	return q
}

// delete returns a random delete request. Within a transaction, the request's range is always
// bounded, because an unbounded range could include the key of a put request. The two servers
// handle that overlap differently: etcd fails to detect it, and pgetcd rejects the transaction.
func (r *requests) delete(nested bool) *pb.DeleteRangeRequest {
	q := &pb.DeleteRangeRequest{PrevKv: true}
	if q.Key, q.RangeEnd = r.keys(); nested && len(q.RangeEnd) == 1 {
		q.RangeEnd = nil
	}
	return q
}

func (r *requests) compare() *pb.Compare {
	c := &pb.Compare{Key: r.key(), Result: pb.Compare_CompareResult(r.IntN(4)), Target: pb.Compare_CompareTarget(r.IntN(5))}
	switch c.Target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: int64(r.IntN(4))}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: 0}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: r.revision - int64(r.IntN(5))}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: fmt.Append(nil, r.IntN(50))}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: r.leases[r.IntN(len(r.leases))]}
	}
	if r.one(4) {
		c.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(r.prefix))
	}
	return c
}

func (r *requests) txn(depth int) *pb.TxnRequest {
	q := &pb.TxnRequest{}
	for range r.IntN(3) {
		q.Compare = append(q.Compare, r.compare())
	}
	for _, ops := range []*[]*pb.RequestOp{&q.Success, &q.Failure} {
		for range r.IntN(4) {
			*ops = append(*ops, r.op(depth))
		}
	}
	return q
}

func (r *requests) op(depth int) *pb.RequestOp {
	switch n := r.IntN(10); {
	case n < 4:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r.put()}}
	case n < 6:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r.delete(true)}}
	case n < 8 && depth < 3:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r.txn(depth + 1)}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r.get()}}
}

// next returns a random call that can be sent to either server.
func (r *requests) next(t *testing.T) func(c *clientv3.Client) (proto.Message, error) {
	kv := clientv3.RetryKVClient
	ctx := t.Context()
	switch n := r.IntN(100); {
	case n == 0:
		q := &pb.LeaseRevokeRequest{ID: r.leases[r.IntN(len(r.leases))]}
		return func(c *clientv3.Client) (proto.Message, error) {
			return clientv3.RetryLeaseClient(c).LeaseRevoke(ctx, q)
		}
	case n == 1:
		q := &pb.CompactionRequest{Revision: r.revision - 5}
		return func(c *clientv3.Client) (proto.Message, error) { return kv(c).Compact(ctx, q) }
	case n < 30:
		q := r.put()
		return func(c *clientv3.Client) (proto.Message, error) { return kv(c).Put(ctx, q) }
	case n < 40:
		q := r.delete(false)
		return func(c *clientv3.Client) (proto.Message, error) { return kv(c).DeleteRange(ctx, q) }
	case n < 70:
		q := r.txn(0)
		return func(c *clientv3.Client) (proto.Message, error) { return kv(c).Txn(ctx, q) }
	}
	q := r.get()
	return func(c *clientv3.Client) (proto.Message, error) { return kv(c).Range(ctx, q) }
}

// TestSameAsEtcd sends the same random requests to etcd and to pgetcd. It checks that all
// responses, errors and events are equal, apart from the servers' IDs.
func TestSameAsEtcd(t *testing.T) {
	const seeds, steps = 4, 700
	clients := [2]*clientv3.Client{connect(t, testetcd.Embedded(t)), dial(t, start(t, newStore(t)))}
	for seed := range uint64(seeds) {
		r := &requests{Rand: rand.New(rand.NewPCG(seed, 1)), prefix: fmt.Sprintf("/%d/", seed)}
		r.revision = sameRevision(t, clients)
		first := r.revision + 1
		for i := range int64(4) {
			r.leases = append(r.leases, int64(seed*10)+i+1)
			for _, c := range clients {
				must[*pb.LeaseGrantResponse](t)(clientv3.RetryLeaseClient(c).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: r.leases[i], TTL: 1000}))
			}
		}
		for step := range steps {
			call := r.next(t)
			var responses [2]string
			for i, c := range clients {
				resp, err := call(c)
				if err != nil {
					responses[i] = err.Error()
					continue
				}
				if h := resp.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader(); h.Revision > 0 {
					r.revision = h.Revision
				}
				responses[i] = fmt.Sprint(r.revision, " ", textOf(t, resp))
			}
			if responses[0] != responses[1] {
				t.Fatalf("seed %d, step %d\netcd: %s\npgetcd: %s", seed, step, responses[0], responses[1])
			}
		}
		var seen [2][]string
		for i, c := range clients {
			seen[i] = eventsOf(t, c, r.prefix, first)
		}
		if fmt.Sprintf("%q", seen[0]) != fmt.Sprintf("%q", seen[1]) || len(seen[0]) == 0 {
			t.Fatalf("seed %d, events\netcd: %q\npgetcd: %q", seed, seen[0], seen[1])
		}
	}
}

// sameRevision advances both servers to the same revision, and returns it.
func sameRevision(t *testing.T, clients [2]*clientv3.Client) int64 {
	t.Helper()
	var revisions [2]int64
	for i, c := range clients {
		revisions[i] = put(t, c, "x", "")
	}
	for i, c := range clients {
		for revisions[i] < revisions[1-i] {
			revisions[i] = put(t, c, "x", "")
		}
	}
	return revisions[0]
}

// eventsOf returns the events under a prefix as text. It starts at the given revision or at the
// last compaction, whichever is later.
func eventsOf(t *testing.T, c *clientv3.Client, prefix string, from int64) (seen []string) {
	t.Helper()
	last := put(t, c, prefix+"end", "")
	for {
		for resp := range c.Watch(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithRev(from), clientv3.WithPrevKV()) {
			if resp.CompactRevision != 0 {
				seen, from = append(seen, fmt.Sprint("compacted ", resp.CompactRevision)), resp.CompactRevision
				break
			}
			if err := resp.Err(); err != nil {
				t.Fatal(err)
			}
			for _, e := range resp.Events {
				seen = append(seen, textOf(t, e))
				if e.Kv.ModRevision >= last {
					return seen
				}
			}
		}
	}
}

// textOf returns a message as text, without its headers.
func textOf(t *testing.T, m proto.Message) string {
	t.Helper()
	clearHeaders(m.ProtoReflect())
	data := must[[]byte](t)(proto.MarshalOptions{Deterministic: true}.Marshal(m))
	return fmt.Sprintf("%q", data)
}

func clearHeaders(m protoreflect.Message) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Name() == "header":
			m.Clear(f)
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				clearHeaders(v.List().Get(i).Message())
			}
		case f.Message() != nil && !f.IsMap():
			clearHeaders(v.Message())
		}
		return true
	})
}
