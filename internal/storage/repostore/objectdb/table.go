package objectdb

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel/attribute"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	etcdmetrics "k8s.io/apiserver/pkg/storage/etcd3/metrics"
	"k8s.io/apiserver/pkg/storage/value"
	utilfeature "k8s.io/apiserver/pkg/util/feature"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/telemetry/tracing"
)

// Table stores the objects of one kind.
type Table struct {
	*DB
	// Resource is the kind's resource, and ResourcePrefix is the prefix of its storage keys.
	Resource       schema.GroupResource
	ResourcePrefix string
	// collection is the NSID of the kind's records.
	collection string
	// newObject returns an empty object.
	newObject func() runtime.Object

	codec       runtime.Codec
	Versioner   storage.APIObjectVersioner
	Transformer value.Transformer
	decoder     etcd3.Decoder
}

// TableConfig configures a Table.
type TableConfig struct {
	// Resource is the kind's resource, and ResourcePrefix is the prefix of its storage keys.
	Resource       schema.GroupResource
	ResourcePrefix string
	// Collection is the NSID of the kind's records.
	Collection string
	// New returns an empty object.
	New func() runtime.Object
	// Codec and Transformer must be the same as in the upstream store.
	Codec       runtime.Codec
	Transformer value.Transformer
}

// Table returns the table for one kind.
func (d *DB) Table(c TableConfig) *Table {
	t := &Table{
		DB: d, Resource: c.Resource, ResourcePrefix: c.ResourcePrefix, collection: c.Collection, newObject: c.New,
		codec: c.Codec, Transformer: c.Transformer, decoder: etcd3.NewDefaultDecoder(c.Codec, storage.APIObjectVersioner{}),
	}
	if UnsafeDeletion() {
		t.Transformer = etcd3.WithCorruptObjErrorHandlingTransformer(t.Transformer)
		t.decoder = etcd3.WithCorruptObjErrorHandlingDecoder(t.decoder)
	}
	return t
}

// UnsafeDeletion reports whether corrupt objects get a distinct error and may be deleted, as in
// the upstream store (KEP-3926).
func UnsafeDeletion() bool {
	return utilfeature.DefaultFeatureGate.Enabled(features.AllowUnsafeMalformedObjectDeletion)
}

// ObjectSpan starts a span for a step that concerns one object.
func (t *Table) ObjectSpan(ctx context.Context, step string, ref Ref) (context.Context, tracing.Span) {
	return t.Span(ctx, step, WorkspaceAttribute.String(ref.Workspace),
		attribute.String("infra.resource", t.Resource.Resource), attribute.String("infra.name", ref.Name))
}

// Txn runs an etcd transaction, with metrics and tracing. Every write of an object uses it.
func (t *Table) Txn(ctx context.Context, verb string, cmps []clientv3.Cmp, then []clientv3.Op) (*clientv3.TxnResponse, error) {
	start := time.Now()
	ctx, span := t.Span(ctx, "txn", attribute.String("etcd.operation", verb))
	resp, err := t.Etcd.Txn(ctx).If(cmps...).Then(then...).Commit()
	etcdmetrics.RecordEtcdRequest(verb, t.Resource, err, start)
	metrics.Transaction(t.Resource.Resource, verb, err == nil && resp.Succeeded, err)
	span.End(atproto.Kind(err))
	switch {
	case err == nil:
		return resp, nil
	case errors.Is(err, rpctypes.ErrRequestTooLarge), strings.Contains(err.Error(), "message larger than max"): // from etcd, or from its client
		return nil, fmt.Errorf("transaction %s in the store: %w: %w", verb, ErrOverLimit, err)
	default:
		return nil, fmt.Errorf("transaction %s in the store: %w", verb, err)
	}
}

// Encode returns an object's stored form, before encryption and without the stamp.
func (t *Table) Encode(obj runtime.Object) ([]byte, error) {
	c := obj.DeepCopyObject()
	if err := t.Versioner.PrepareObjectForStorage(c); err != nil {
		return nil, fmt.Errorf("prepare object for storage: %w", err)
	}
	data, err := runtime.Encode(t.codec, c)
	if err != nil {
		return nil, fmt.Errorf("encode object: %w", err)
	}
	return data, nil
}

// seal builds the etcd value of a view: it encrypts an encoded object and prepends the stamp.
func (t *Table) seal(ctx context.Context, ref Ref, data []byte, st Stamp) (string, error) {
	object, err := t.Transformer.TransformToStorage(ctx, data, authenticatedKey(t.Keys.View(ref)))
	if err != nil {
		return "", storage.NewInternalError(err)
	}
	value, err := sealStamp(st, object)
	return string(value), err
}

// DecodeInto decodes the result of Encode into the given object, and sets the object's
// resourceVersion to revision.
func (t *Table) DecodeInto(data []byte, revision int64, out runtime.Object) error {
	return t.decoder.Decode(data, out, revision)
}

// MoveInto moves a view's object to the out argument, which avoids decoding the object again. The
// view must not be shared.
func (t *Table) MoveInto(v View, out runtime.Object) error {
	from, to := reflect.ValueOf(v.Obj), reflect.ValueOf(out)
	if from.Type() != to.Type() {
		return t.DecodeInto(v.Data, v.Revision, out)
	}
	to.Elem().Set(from.Elem())
	return nil
}

// DecodeView decodes a view from its etcd value.
func (t *Table) DecodeView(ctx context.Context, ref Ref, value []byte, revision int64) (View, error) {
	st, object, err := OpenStamp(value)
	if err != nil {
		return View{}, storage.NewInternalError(corrupt(ctx, err))
	}
	data, stale, err := t.Transformer.TransformFromStorage(ctx, object, authenticatedKey(t.Keys.View(ref)))
	if err != nil {
		return View{}, storage.NewInternalError(err)
	}
	obj := t.newObject()
	if err := t.DecodeInto(data, revision, obj); err != nil {
		return View{}, storage.NewInternalError(err)
	}
	return View{Obj: obj, Data: data, Stamp: st, Revision: revision, Stale: stale}, nil
}

// corrupt marks err as a corrupt-object error, in the same way as the upstream transformer does.
func corrupt(ctx context.Context, err error) error {
	if UnsafeDeletion() {
		_, _, err = etcd3.WithCorruptObjErrorHandlingTransformer(unreadable{err: err}).TransformFromStorage(ctx, nil, nil)
	}
	return err
}

// unreadable is a transformer whose reads always fail with err.
type unreadable struct {
	value.Transformer
	err error
}

// TransformFromStorage implements value.Transformer.
func (u unreadable) TransformFromStorage(context.Context, []byte, value.Context) ([]byte, bool, error) {
	return nil, false, u.err
}
