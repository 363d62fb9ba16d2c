package objectdb

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage/value"
)

// View is an object as etcd holds it. The zero view is an absent one.
type View struct {
	Obj      runtime.Object
	Data     []byte // obj as encoded
	Stamp    Stamp
	Revision int64 // mod revision, 0: absent
	Stale    bool  // the transformer asks for a rewrite
}

// There tells whether there is a view.
func (v View) There() bool { return v.Revision != 0 }

// Remainder of the record in the data model.
func (v View) Remainder() (map[string]any, error) {
	if len(v.Stamp.Remainder) == 0 {
		return nil, nil
	}
	m, err := atdata.UnmarshalJSON(v.Stamp.Remainder)
	if err != nil {
		return nil, fmt.Errorf("decode remainder: %w", err)
	}
	return m, nil
}

// authenticatedKey is the etcd key as the stock store hands it to transformers.
type authenticatedKey string

// AuthenticatedData implements value.Context.
func (k authenticatedKey) AuthenticatedData() []byte { return []byte(k) }

// Stamp is what a view says about its record. It lies in front of the object in
// the etcd value, so that it works for any type and one transaction writes both.
type Stamp struct {
	// URI of the record; "" for an object that has none.
	URI string `json:"uri,omitempty"`
	// CID that the view reflects; "" with a URI: the record is gone (I6 still
	// holds by Rev), the view lives on for its finalizers.
	CID string `json:"cid,omitempty"`
	// Rev at which the record was that, and later ones at which it was seen again.
	Rev string `json:"rev,omitempty"`
	// Nonce of the intent that made this view (I3).
	Nonce string `json:"nonce,omitempty"`
	// Earlier are the nonces before it: a writer whose intent others rolled forward
	// finds itself here when the view has moved on since.
	Earlier []string `json:"earlier,omitempty"`
	// Remainder is what the record holds beyond the object (RecordMapper.Decode).
	Remainder json.RawMessage `json:"remainder,omitempty"`
	// Status is the digest of the observed status that the record holds.
	Status string `json:"status,omitempty"`
	// Invalid says why the record of CID is not served; the object keeps its last
	// valid declaration then.
	Invalid string `json:"invalid,omitempty"`
	// Published is the digest of the status that we last put, Overwritten how
	// often somebody replaced it since; see publisher.go.
	Published   string `json:"published,omitempty"`
	Overwritten int    `json:"overwritten,omitempty"`
	// Held is true if the object keeps its declaration because the repository was rolled back.
	Held bool `json:"held,omitempty"`
	// Foreign is the record's status if another writer published it and it must be preserved.
	// ForeignShown is the digest of the object's status while it shows that status.
	Foreign      json.RawMessage `json:"foreign,omitempty"`
	ForeignShown string          `json:"foreignShown,omitempty"`
}

// Bound tells whether the view has a record to ask the PDS for.
func (s Stamp) Bound() bool { return s.URI != "" }

// Orphaned tells that the record was deleted elsewhere while finalizers hold the
// object.
func (s Stamp) Orphaned() bool { return s.Missing() && !s.Held }

// Missing reports whether the object is bound to a record that does not exist.
func (s Stamp) Missing() bool { return s.URI != "" && s.CID == "" }

// EarlierNonces is how many views later a writer still finds itself. It looks
// within milliseconds; what it can't find it must call overtaken.
const EarlierNonces = 8

// By is the stamp of the next view, made by the write of nonce; "": by an edit
// made elsewhere.
func (s Stamp) By(nonce string) Stamp {
	if s.Nonce != "" {
		earlier := append([]string{s.Nonce}, s.Earlier...)
		s.Earlier = earlier[:min(len(earlier), EarlierNonces)]
	}
	s.Nonce = nonce
	return s
}

// Made tells whether the write of nonce made this view or one before it.
func (s Stamp) Made(nonce string) bool {
	return s.Nonce == nonce || slices.Contains(s.Earlier, nonce)
}

// magic begins every stored value: a value of another version or another program
// is told apart from a damaged one.
const magic = "rs1\x00"

func sealStamp(st Stamp, object []byte) ([]byte, error) {
	head, err := json.Marshal(st)
	if err != nil {
		return nil, fmt.Errorf("encode stamp: %w", err)
	}
	out := make([]byte, 0, len(magic)+binary.MaxVarintLen32+len(head)+len(object))
	out = append(out, magic...)
	out = binary.AppendUvarint(out, uint64(len(head)))
	out = append(out, head...)
	return append(out, object...), nil
}

// OpenStamp parts a stored value into stamp and object, which may be encrypted.
func OpenStamp(data []byte) (st Stamp, object []byte, err error) {
	if len(data) < len(magic) || string(data[:len(magic)]) != magic {
		return Stamp{}, nil, errNoStamp
	}
	rest := data[len(magic):]
	n, used := binary.Uvarint(rest)
	if used <= 0 || n > uint64(len(rest)-used) {
		return Stamp{}, nil, errNoStamp
	}
	rest = rest[used:]
	if err := json.Unmarshal(rest[:n], &st); err != nil {
		return Stamp{}, nil, fmt.Errorf("decode stamp: %w", err)
	}
	return st, rest[n:], nil
}

// WithoutStamp is the transformer of the stock store: it reads what our
// transactions write. The stock store itself never writes a view.
func WithoutStamp(inner value.Transformer) value.Transformer { return stampStripper{inner} }

type stampStripper struct{ inner value.Transformer }

func (t stampStripper) TransformFromStorage(ctx context.Context, data []byte, dataCtx value.Context) ([]byte, bool, error) {
	_, object, err := OpenStamp(data)
	if err != nil {
		return nil, false, err
	}
	return t.inner.TransformFromStorage(ctx, object, dataCtx)
}

func (t stampStripper) TransformToStorage(ctx context.Context, data []byte, dataCtx value.Context) ([]byte, error) {
	object, err := t.inner.TransformToStorage(ctx, data, dataCtx)
	if err != nil {
		return nil, err
	}
	return sealStamp(Stamp{}, object)
}
