package pgetcd

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
)

// Client returns an etcd client that calls the server directly, without a network connection. Close
// the client before the server.
func (s *Server) Client() *clientv3.Client {
	c := clientv3.NewCtxClient(context.Background(), clientv3.WithZapLogger(nop))
	c.KV = clientv3.NewKVFromKVClient(adapter.KvServerToKvClient(s), c)
	c.Lease = clientv3.NewLeaseFromLeaseClient(adapter.LeaseServerToLeaseClient(s), c, time.Second)
	c.Watcher = watcher{clientv3.NewWatchFromWatchClient(adapter.WatchServerToWatchClient(s), c)}
	c.Maintenance = clientv3.NewMaintenanceFromMaintenanceClient(adapter.MaintenanceServerToMaintenanceClient(s), c)
	c.Cluster = clientv3.NewClusterFromClusterClient(adapter.ClusterServerToClusterClient(s), c)
	return c
}

// watcher hides a context's values from the etcd client. The client formats the context as a
// string, and uses that string to identify a watch stream. Formatting reads the context's values,
// so a concurrent change to a value would be a data race. etcd's own in-process client also hides
// the values.
type watcher struct{ clientv3.Watcher }

type valuelessContext struct{ context.Context }

func (*valuelessContext) String() string { return "(blankCtx)" }

func (w watcher) Watch(ctx context.Context, key string, opts ...clientv3.OpOption) clientv3.WatchChan {
	return w.Watcher.Watch(&valuelessContext{ctx}, key, opts...)
}
