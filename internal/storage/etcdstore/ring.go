package etcdstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// SecretSize is the size of a secret in bytes.
const SecretSize = 32

func (s *Secrets) ringPrefix(name string) string { return s.Prefix + "/secrets/" + name + "/" }

// Ring returns the secret with the given name, followed by the secrets that were imported from
// other installations.
func (s *Secrets) Ring(ctx context.Context, name string) ([][]byte, error) {
	own, err := s.Secret(ctx, name)
	if err != nil {
		return nil, err
	}
	response, err := s.Etcd.Get(ctx, s.ringPrefix(name), clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, fmt.Errorf("read key ring %s: %w", name, err)
	}
	ring := [][]byte{own}
	for _, kv := range response.Kvs {
		// Read the value through the Secret method, which decrypts it. After a key rotation, that
		// method also encrypts the value with the new key.
		secret, err := s.Secret(ctx, name+"/"+strings.TrimPrefix(string(kv.Key), s.ringPrefix(name)))
		if err != nil {
			return nil, err
		}
		ring = append(ring, secret)
	}
	return ring, nil
}

// AddToRing stores the secrets that the ring does not contain yet, and returns how many it stored.
func (s *Secrets) AddToRing(ctx context.Context, name string, secrets [][]byte) (added int, err error) {
	ring, err := s.Ring(ctx, name)
	if err != nil {
		return 0, err
	}
	for _, secret := range secrets {
		if slices.ContainsFunc(ring, func(known []byte) bool { return bytes.Equal(known, secret) }) {
			continue
		}
		digest := sha256.Sum256(secret)
		key := s.ringPrefix(name) + hex.EncodeToString(digest[:16])
		sealed, err := s.seal(ctx, key, secret)
		if err == nil {
			_, err = s.Etcd.Put(ctx, key, string(sealed))
		}
		if err != nil {
			return added, fmt.Errorf("extend key ring %s: %w", name, err)
		}
		ring, added = append(ring, secret), added+1
	}
	return added, nil
}

// unexportedKey returns the key of a marker that exists from the creation of a secret until its first export.
func (s *Secrets) unexportedKey(name string) string { return s.Prefix + "/unexported/" + name }

// Export is like Ring, and records that a user has received the secrets.
func (s *Secrets) Export(ctx context.Context, name string) ([][]byte, error) {
	ring, err := s.Ring(ctx, name)
	if err == nil {
		_, _ = s.Etcd.Delete(ctx, s.unexportedKey(name)) // A store that is full must not withhold the key.
	}
	return ring, err
}

// NeverExported reports whether a secret has not been exported since it was created.
func (s *Secrets) NeverExported(ctx context.Context, name string) (bool, error) {
	if _, err := s.Secret(ctx, name); err != nil {
		return false, err
	}
	response, err := s.Etcd.Get(ctx, s.unexportedKey(name))
	return err == nil && len(response.Kvs) > 0, err
}
