package recordcid

import (
	"fmt"
	"slices"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/fxamacker/cbor/v2"
	"github.com/ipfs/go-cid"
)

// linkTag is the CBOR tag of a CID.
const linkTag = 42

// drisl has the options of deterministic DAG-CBOR (https://dasl.ing/drisl.html).
var drisl = func() cbor.EncMode {
	mode, err := cbor.EncOptions{Sort: cbor.SortLengthFirst, NilContainers: cbor.NilContainerAsEmpty}.EncMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return mode
}()

// Encode returns the DRISL bytes of a record in the atproto data model.
func Encode(value map[string]any) ([]byte, error) {
	plain := any(value)
	if needsTags(value) {
		plain = withTags(value)
	}
	b, err := drisl.Marshal(plain)
	if err != nil {
		return nil, fmt.Errorf("encode record: %w", err)
	}
	return b, nil
}

// needsTags reports whether withTags would change a value. Most records can do without that copy.
func needsTags(value any) bool {
	switch v := value.(type) {
	case map[string]any:
		for _, member := range v {
			if needsTags(member) {
				return true
			}
		}
	case []any:
		return slices.ContainsFunc(v, needsTags)
	case atdata.Bytes, atdata.CIDLink, atdata.Blob:
		return true
	}
	return false
}

// withTags returns a copy of a value in which the types of package atdata have their CBOR form.
func withTags(value any) any {
	switch v := value.(type) {
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, member := range v {
			out[key] = withTags(member)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, member := range v {
			out[i] = withTags(member)
		}
		return out
	case atdata.Bytes:
		return []byte(v)
	case atdata.CIDLink:
		return cbor.Tag{Number: linkTag, Content: append([]byte{0}, cid.Cid(v).Bytes()...)} // The zero is the multibase prefix of binary data.
	case atdata.Blob:
		return map[string]any{"$type": "blob", "mimeType": v.MimeType, "ref": withTags(v.Ref), "size": v.Size}
	}
	return value
}
