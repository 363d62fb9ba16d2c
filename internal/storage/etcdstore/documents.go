package etcdstore

import (
	"context"
	"encoding/json"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Documents stores values of one type as JSON below its prefix, which must end with a slash.
type Documents[T any] struct {
	Keys
	Sealer
}

// Create stores a document, unless its name is taken.
func (d Documents[T]) Create(ctx context.Context, name string, document T, options ...clientv3.OpOption) error {
	return d.putIf(ctx, clientv3.Compare(clientv3.CreateRevision(d.Prefix+name), "=", 0), name, document, options...)
}

// Replace stores a document if its name still exists.
func (d Documents[T]) Replace(ctx context.Context, name string, document T) error {
	return d.putIf(ctx, clientv3.Compare(clientv3.CreateRevision(d.Prefix+name), ">", 0), name, document)
}

func (d Documents[T]) putIf(ctx context.Context, condition clientv3.Cmp, name string, document T, options ...clientv3.OpOption) error {
	key := d.Prefix + name
	value, err := json.Marshal(document)
	if err == nil {
		value, err = d.seal(ctx, key, value)
	}
	if err == nil {
		_, err = d.Etcd.Txn(ctx).If(condition).Then(clientv3.OpPut(key, string(value), options...)).Commit()
	}
	return err
}

// Document is a stored value.
type Document[T any] struct {
	Name string
	// Size is the stored size in bytes.
	Size  int
	Value T
	// Err is set if the value cannot be decrypted or decoded.
	Err error
}

// List returns the documents whose names start with prefix, and the store's revision.
func (d Documents[T]) List(ctx context.Context, prefix string) ([]Document[T], int64, error) {
	answer, err := d.Etcd.Get(ctx, d.Prefix+prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, 0, err
	}
	documents := make([]Document[T], len(answer.Kvs))
	for i, kv := range answer.Kvs {
		document := &documents[i]
		plain, _, err := d.open(ctx, string(kv.Key), kv.Value)
		if err == nil {
			err = json.Unmarshal(plain, &document.Value)
		}
		document.Name, document.Size, document.Err = strings.TrimPrefix(string(kv.Key), d.Prefix), len(kv.Value), err
	}
	return documents, answer.Header.Revision, nil
}

// Delete removes a document, and reports whether it existed.
func (d Documents[T]) Delete(ctx context.Context, name string) (bool, error) {
	answer, err := d.Etcd.Delete(ctx, d.Prefix+name)
	return err == nil && answer.Deleted > 0, err
}

// Take waits for a document whose name starts with prefix, and removes it. Only one caller gets each document.
func (d Documents[T]) Take(ctx context.Context, prefix string) (*T, error) {
	for {
		documents, revision, err := d.List(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for i := range documents {
			if taken, err := d.Delete(ctx, documents[i].Name); err != nil {
				return nil, err
			} else if taken {
				return &documents[i].Value, documents[i].Err
			}
		}
		watching, cancel := context.WithCancel(ctx)
		<-d.Etcd.Watch(watching, d.Prefix+prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1))
		cancel()
	}
}
