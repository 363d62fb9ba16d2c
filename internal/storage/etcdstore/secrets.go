package etcdstore

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Secrets are made at their first use, by whichever replica comes first.
type Secrets struct {
	Keys
	Sealer

	known sync.Map // name → []byte
}

// Secret implements computecontract.Secrets.
func (s *Secrets) Secret(ctx context.Context, name string) ([]byte, error) {
	if known, ok := s.known.Load(name); ok {
		return known.([]byte), nil
	}
	key := s.Prefix + "/secrets/" + name
	for {
		answer, err := s.Etcd.Get(ctx, key)
		if err != nil {
			return nil, fmt.Errorf("secret %s: %w", name, err)
		}
		secret, revision, stale := make([]byte, SecretSize), int64(0), true
		if len(answer.Kvs) > 0 {
			revision = answer.Kvs[0].ModRevision
			if secret, stale, err = s.open(ctx, key, answer.Kvs[0].Value); err != nil {
				return nil, fmt.Errorf("secret %s: %w", name, err)
			}
		} else {
			_, _ = rand.Read(secret) // it never fails
		}
		if stale {
			sealed, err := s.seal(ctx, key, secret)
			if err != nil {
				return nil, fmt.Errorf("secret %s: %w", name, err)
			}
			put, err := s.Etcd.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).Then(clientv3.OpPut(key, string(sealed))).Commit()
			if err != nil {
				return nil, fmt.Errorf("secret %s: %w", name, err)
			}
			if !put.Succeeded {
				continue // another replica was faster
			}
		}
		s.known.Store(name, secret)
		return secret, nil
	}
}
