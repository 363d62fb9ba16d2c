package repostore

import (
	"context"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// bridge lets goroutines in a synctest bubble use an etcd outside the bubble. Each etcd call first
// waits for the scheduler, and then runs on one of the bridge's goroutines. Afterwards, the bridge
// notes which views the call changed.
type bridge struct {
	clientv3.KV
	clientv3.Lease
	calls chan *bridgeCall
	free  chan *bridgeCall
}

// bridgeCall is one call. It must be created outside any bubble, because its channel is used
// outside.
type bridgeCall struct {
	run  func()
	done chan struct{}
}

// bridged returns a client of the shared etcd for use inside bubbles.
func bridged(t testing.TB) *clientv3.Client {
	etcd := testetcd.Client(t)
	const width = 16
	b := &bridge{KV: etcd.KV, Lease: etcd.Lease, calls: make(chan *bridgeCall), free: make(chan *bridgeCall, width)}
	for range width {
		b.free <- &bridgeCall{done: make(chan struct{})}
		go func() {
			for c := range b.calls {
				c.run()
				c.done <- struct{}{}
			}
		}()
	}
	t.Cleanup(func() { close(b.calls) })
	c := clientv3.NewCtxClient(context.Background())
	c.KV, c.Lease = b, b
	t.Cleanup(func() { _ = c.Close() }) // Close only cancels a context.
	return c
}

// Close is defined here because several embedded interfaces have a Close method. It does not close
// the shared client.
func (b *bridge) Close() error { return nil }

func (b *bridge) do(f func()) {
	c := <-b.free
	c.run = f
	b.calls <- c
	<-c.done
	b.free <- c
}

// outside is the context for etcd calls, because a bubble's context must not be used outside the
// bubble.
var outside = context.Background()

// Get implements clientv3.KV.
func (b *bridge) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (resp *clientv3.GetResponse, err error) {
	if err := beforeEtcd(ctx, "get "+part(key)); err != nil {
		return nil, err
	}
	b.do(func() { resp, err = b.KV.Get(outside, key, opts...) })
	return resp, err
}

// Revoke implements clientv3.Lease.
func (b *bridge) Revoke(ctx context.Context, id clientv3.LeaseID) (resp *clientv3.LeaseRevokeResponse, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b.do(func() { resp, err = b.Lease.Revoke(outside, id) })
	return resp, err
}

// Grant implements clientv3.Lease.
func (b *bridge) Grant(ctx context.Context, ttl int64) (resp *clientv3.LeaseGrantResponse, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b.do(func() { resp, err = b.Lease.Grant(outside, ttl) })
	return resp, err
}

// Txn implements clientv3.KV.
func (b *bridge) Txn(ctx context.Context) clientv3.Txn { return &bridgeTxn{bridge: b, ctx: ctx} }

// bridgeTxn collects a transaction and commits it outside the bubble.
type bridgeTxn struct {
	bridge *bridge
	ctx    context.Context
	cmps   []clientv3.Cmp
	then   []clientv3.Op
	orElse []clientv3.Op
}

func (t *bridgeTxn) If(cs ...clientv3.Cmp) clientv3.Txn {
	t.cmps = append(t.cmps, cs...)
	return t
}

func (t *bridgeTxn) Then(ops ...clientv3.Op) clientv3.Txn {
	t.then = append(t.then, ops...)
	return t
}

func (t *bridgeTxn) Else(ops ...clientv3.Op) clientv3.Txn {
	t.orElse = append(t.orElse, ops...)
	return t
}

func (t *bridgeTxn) Commit() (resp *clientv3.TxnResponse, err error) {
	if err := beforeEtcd(t.ctx, describe(t.then)); err != nil {
		return nil, err
	}
	t.bridge.do(func() { resp, err = t.bridge.KV.Txn(outside).If(t.cmps...).Then(t.then...).Else(t.orElse...).Commit() })
	r := schedReplicaFrom(t.ctx)
	if err != nil || !resp.Succeeded || r == nil {
		return resp, err
	}
	if wrote := r.sched.recordViews(actorFrom(t.ctx), resp.Header.Revision, t.then); wrote && !r.late && r.injectFault("etcd") {
		return nil, fmt.Errorf("answer lost: %w", context.DeadlineExceeded)
	}
	return resp, err
}

// describe summarizes a transaction's writes for the trace.
func describe(ops []clientv3.Op) string {
	var words []string
	for _, op := range ops {
		switch {
		case op.IsPut():
			words = append(words, "put "+part(string(op.KeyBytes())))
		case op.IsDelete():
			words = append(words, "delete "+part(string(op.KeyBytes())))
		}
	}
	if len(words) == 0 {
		return "look"
	}
	return strings.Join(words, ", ")
}

// part returns the top-level segment of a key, such as "views" or "intents".
func part(key string) string {
	_, rest, _ := strings.Cut(strings.TrimPrefix(key, schedPrefix), "/")
	name, _, _ := strings.Cut(rest, "/")
	return name
}
