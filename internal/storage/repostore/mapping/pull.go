package mapping

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// Pull copies the record's declaration into obj, and updates the stamp st to match the record. If
// the record is invalid, Pull changes only the stamp and the RecordValid condition. The object then
// keeps its last valid declaration.
func (t *Translator) Pull(obj runtime.Object, st *objectdb.Stamp, rec *atproto.Record, rev string) error {
	st.CID, st.Rev, st.Held, st.HoldReason, st.Unfit = rec.CID, rev, false, "", 0
	uri, _ := objectdb.ParseURI(st.URI)
	remainder, err := t.decodeRecord(uri.RKey, rec, obj)
	var invalid *InvalidRecordError
	switch {
	case errors.As(err, &invalid):
		metrics.DecodeError(t.mapper.Collection())
		invalid = clipped(invalid)
		st.Invalid = invalid.Error()
		t.SetCondition(obj, invalidCondition(rec.CID, invalid))
		return t.SetRecordStatus(obj, *st, Pulled)
	case err != nil:
		return err
	}
	if st.Remainder, err = encodeRemainder(remainder); err != nil {
		return err
	}
	if st.Status, err = StatusDigest(rec.Value); err != nil {
		return err
	}
	st.Invalid = ""
	return t.SetRecordStatus(obj, *st, Pulled)
}

// decodeRecord sets obj's declaration from the record. If rec.Value is nil, the record exists but
// cannot be read.
func (t *Translator) decodeRecord(rkey string, rec *atproto.Record, obj runtime.Object) (map[string]any, error) {
	if t.IsIndex(rkey, rec) {
		return nil, &InvalidRecordError{Field: "index", Reason: "the record is the account's index, not a deployment"}
	}
	if rec.Value == nil {
		return nil, &InvalidRecordError{Reason: rec.Unreadable.Error()}
	}
	b, err := json.Marshal(rec.Value)
	if err != nil {
		return nil, fmt.Errorf("measure record: %w", err)
	}
	if len(b) > maxRecordBytes {
		return nil, &InvalidRecordError{Reason: fmt.Sprintf("its size is %d bytes of JSON, and the limit is %d", len(b), maxRecordBytes)}
	}
	return t.mapper.Decode(rec.Value, obj)
}

// maxRecordBytes limits the size of a record in JSON. An atproto record is at most 1 MiB of CBOR,
// but its JSON can exceed etcd's limit of 1.5 MiB. A record above maxRecordBytes is treated as
// invalid, so that the repository's other records can still be ingested.
const maxRecordBytes = 1 << 20

// RemainderAfter returns the remainder to store when obj replaces the view's object.
func (t *Translator) RemainderAfter(v objectdb.View, obj runtime.Object) (json.RawMessage, error) {
	pruner, ok := t.mapper.(Pruner)
	if !ok {
		return v.Stamp.Remainder, nil
	}
	remainder, err := v.Remainder()
	if err != nil || !pruner.Prune(obj, remainder) {
		return v.Stamp.Remainder, err
	}
	return encodeRemainder(remainder)
}

func encodeRemainder(remainder map[string]any) (json.RawMessage, error) {
	if len(remainder) == 0 {
		return nil, nil
	}
	b, err := json.Marshal(remainder)
	if err != nil {
		return nil, fmt.Errorf("encode remainder: %w", err)
	}
	return b, nil
}

// CreatedAt returns the time in a record's createdAt field. If that time is invalid or in the
// future, it returns the given current time.
func CreatedAt(record map[string]any, now time.Time) metav1.Time {
	s, _ := record["createdAt"].(string)
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil || t.After(now) {
		t = now
	}
	if first := time.Unix(0, 0).UTC(); t.Before(first) {
		t = first // The year 1 is the zero time, which would be serialized as null.
	}
	return metav1.NewTime(t.Truncate(time.Second))
}

// Annotate sets an object's workspace annotation.
func Annotate(accessor metav1.Object, ws string) {
	if ws == "" {
		return
	}
	a := accessor.GetAnnotations()
	if a == nil {
		a = map[string]string{}
	}
	a[workspaces.Annotation] = ws
	accessor.SetAnnotations(a)
}

// BumpGeneration increments an object's generation, if the storage manages the generation for its
// kind.
func (t *Translator) BumpGeneration(accessor metav1.Object) {
	if t.mapper.ManagesGeneration() {
		accessor.SetGeneration(accessor.GetGeneration() + 1)
	}
}
