package etcdstore

import (
	"cmp"
	"context"
	"path"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// maxSessions limits the number of saved OAuth sessions per workspace. An active session is
// rewritten at every token refresh, so abandoned sessions are the oldest and are deleted first.
const maxSessions = 1000

// Sessions implements oauth.Store for one workspace.
type Sessions struct {
	Keys
	Workspace string
}

func (s Sessions) key(name string) string {
	return path.Join(s.Prefix, "sessions", s.Workspace) + "/" + name
}

// Load implements oauth.Store.
func (s Sessions) Load(ctx context.Context, name string) (value []byte, revision int64, err error) {
	response, err := s.Etcd.Get(ctx, s.key(name))
	if err != nil || len(response.Kvs) == 0 {
		return nil, 0, err
	}
	return response.Kvs[0].Value, response.Kvs[0].ModRevision, nil
}

// Swap implements oauth.Store.
func (s Sessions) Swap(ctx context.Context, name string, value []byte, revision int64) (bool, error) {
	ops := []clientv3.Op{clientv3.OpPut(s.key(name), string(value))}
	if revision == 0 {
		all, err := s.Etcd.Get(ctx, s.key(""), clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err != nil {
			return false, err
		}
		if len(all.Kvs) >= maxSessions {
			oldest := slices.MinFunc(all.Kvs, func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) })
			ops = append(ops, clientv3.OpDelete(string(oldest.Key)))
		}
	}
	response, err := s.Etcd.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(s.key(name)), "=", revision)).Then(ops...).Commit()
	return err == nil && response.Succeeded, err
}
