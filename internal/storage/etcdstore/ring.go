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

// currentKey returns the key of a pointer into the ring. Its value is the digest of a secret.
func (s *Secrets) currentKey(name string) string { return s.Prefix + "/current/" + name }

func digestOf(secret []byte) string {
	digest := sha256.Sum256(secret)
	return hex.EncodeToString(digest[:16])
}

// Ring returns the secret with the given name, and the secrets that were imported from other installations.
// The current secret comes first. Until MakeCurrent selects another one, that is the installation's own.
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
	if len(ring) == 1 {
		return ring, nil
	}
	pointer, err := s.Etcd.Get(ctx, s.currentKey(name))
	if err != nil {
		return nil, fmt.Errorf("read key ring %s: %w", name, err)
	}
	for i, secret := range ring {
		if len(pointer.Kvs) > 0 && digestOf(secret) == string(pointer.Kvs[0].Value) {
			ring[0], ring[i] = secret, ring[0]
			break
		}
	}
	return ring, nil
}

// MakeCurrent selects a secret of the ring, unless an earlier call or KeepOwn has selected one. No stored secret
// changes. The ring then counts as never exported, because an earlier export lacks that secret.
func (s *Secrets) MakeCurrent(ctx context.Context, name string, secret []byte) error {
	own, err := s.Secret(ctx, name)
	if err != nil || bytes.Equal(own, secret) {
		return err
	}
	_, err = s.Etcd.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(s.currentKey(name)), "=", 0)).
		Then(clientv3.OpPut(s.currentKey(name), digestOf(secret)), clientv3.OpPut(s.unexportedKey(name), "")).Commit()
	return err
}

// KeepOwn makes the installation's own secret the current one for good. If that is a change, the ring counts as never exported.
func (s *Secrets) KeepOwn(ctx context.Context, name string) error {
	own, err := s.Secret(ctx, name)
	if err != nil {
		return err
	}
	pointer, err := s.Etcd.Get(ctx, s.currentKey(name))
	if err != nil || len(pointer.Kvs) > 0 && string(pointer.Kvs[0].Value) == digestOf(own) {
		return err
	}
	_, err = s.Etcd.Txn(ctx).Then(clientv3.OpPut(s.currentKey(name), digestOf(own)), clientv3.OpPut(s.unexportedKey(name), "")).Commit()
	return err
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
		key := s.ringPrefix(name) + digestOf(secret)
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
