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

// View is an object as stored in etcd. The zero value means that the view does not exist.
type View struct {
	Obj      runtime.Object
	Data     []byte // the encoded Obj
	Stamp    Stamp
	Revision int64 // mod revision, or 0 if absent
	Stale    bool  // the transformer asks for a rewrite
}

// Exists reports whether the view exists.
func (v View) Exists() bool { return v.Revision != 0 }

// Remainder decodes the stamp's Remainder into the atproto data model.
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

// authenticatedKey is the etcd key in the form that the upstream store passes to transformers.
type authenticatedKey string

// AuthenticatedData implements value.Context.
func (k authenticatedKey) AuthenticatedData() []byte { return []byte(k) }

// Stamp contains a view's metadata about the record. In the etcd value, the stamp precedes the
// object. A stamp therefore works with any object type, and is written atomically with the object.
type Stamp struct {
	// URI is the record's AT URI. It is empty if the object has no record.
	URI string `json:"uri,omitempty"`
	// CID is the record version that the view reflects. If it is empty and URI is set, the record
	// was deleted, and the view remains only because the object has finalizers. Even in that case,
	// Rev never decreases (invariant I6 in package repostore).
	CID string `json:"cid,omitempty"`
	// Rev is a repository revision at which the record was observed in this state.
	Rev string `json:"rev,omitempty"`
	// Nonce identifies the intent that produced this view (invariant I3 in package repostore).
	Nonce string `json:"nonce,omitempty"`
	// Earlier lists the nonces of the previous writes. Another caller may finish a write on behalf
	// of the original writer, and the view may then change again. The original writer still finds
	// its nonce in this list, and so recognizes that the write succeeded.
	Earlier []string `json:"earlier,omitempty"`
	// Edit is the CID of the external edit that last changed the declaration. Publishing a status
	// keeps it, and a write of the declaration through the API clears it.
	Edit string `json:"edit,omitempty"`
	// Remainder contains the record fields that the object does not represent (Mapper.Decode).
	Remainder json.RawMessage `json:"remainder,omitempty"`
	// Status is the digest of the observed status that the record holds.
	Status string `json:"status,omitempty"`
	// Invalid is the reason why the record at CID is not served. If it is set, the object keeps its last valid
	// declaration.
	Invalid string `json:"invalid,omitempty"`
	// Unfit is set if the record is invalid only because its account has no room for it. It is the size that the view would have.
	Unfit int `json:"unfit,omitempty"`
	// Published is the digest of the last published status. Overwritten counts how often another
	// writer has replaced that status in the record; see publisher.go.
	Published   string `json:"published,omitempty"`
	Overwritten int    `json:"overwritten,omitempty"`
	// Held is true if the object keeps its declaration although its record has changed. HoldReason
	// is the reason for the OnHold condition. An empty HoldReason means that the repository was
	// rolled back.
	Held       bool   `json:"held,omitempty"`
	HoldReason string `json:"holdReason,omitempty"`
	// Foreign is set if another writer published the record's status and that status must be
	// preserved. It contains that status. ForeignShown is the digest of the object's status after
	// Foreign was received. It shows whether the object's status has changed since then.
	Foreign      json.RawMessage `json:"foreign,omitempty"`
	ForeignShown string          `json:"foreignShown,omitempty"`
	// CreatedInSync is true if the record had the object's status when the view was created. Later versions
	// of the view may keep the value, and it says nothing about them.
	CreatedInSync bool `json:"createdInSync,omitempty"`
}

// Bound reports whether the view is bound to a record.
func (s Stamp) Bound() bool { return s.URI != "" }

// Reflects reports whether an ingest of the record with this CID would change nothing.
func (s Stamp) Reflects(cid string) bool { return s.CID == cid && (s.Unfit == 0 || s.Held) }

// Orphaned reports whether the record was deleted externally while finalizers keep the object.
func (s Stamp) Orphaned() bool { return s.Missing() && !s.Held }

// Missing reports whether the object is bound to a record that does not exist.
func (s Stamp) Missing() bool { return s.URI != "" && s.CID == "" }

// EarlierNonces is the number of previous nonces in a stamp. A few are enough, because a writer
// looks for its nonce within milliseconds of its write. If the nonce is no longer in the stamp, the
// writer must treat its write as overtaken by later writes.
const EarlierNonces = 8

// Next returns the stamp for the next view, produced by the write with the given nonce. An empty nonce means
// an external edit.
func (s Stamp) Next(nonce string) Stamp {
	if s.Nonce != "" {
		earlier := append([]string{s.Nonce}, s.Earlier...)
		s.Earlier = earlier[:min(len(earlier), EarlierNonces)]
	}
	s.Nonce = nonce
	return s
}

// HasNonce reports whether the write with the given nonce produced this view or a recent predecessor.
func (s Stamp) HasNonce(nonce string) bool {
	return s.Nonce == nonce || slices.Contains(s.Earlier, nonce)
}

// The magic constant is the prefix of every stored value. It distinguishes a corrupt value from a
// value that another version or program wrote.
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

// OpenStamp splits a stored value into its stamp and its object, which may be encrypted.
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

// WithoutStamp returns a transformer that strips the stamp from a view, so that the upstream store
// can read the object. The upstream store never writes a view.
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
