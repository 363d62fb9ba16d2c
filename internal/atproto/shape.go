package atproto

import (
	"fmt"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/fxamacker/cbor/v2"
)

// These limits are checked before a record is decoded. One byte of a record can become an object of
// several hundred bytes, and the cost of decoding grows with the square of the depth.
const (
	// maxReadDepth is twice the data model's own limit.
	maxReadDepth = 64
	// The largest declaration and status that the API accepts have about half as many objects and items.
	// An item is a value or a field's name.
	maxObjects, maxItems = 10_000, 120_000
)

var (
	errTooDeep = fmt.Errorf("it is not well-formed, or is nested more than %d levels deep", maxReadDepth)
	errTooWide = fmt.Errorf("it has more than %d objects, or more than %d values and field names", maxObjects, maxItems)
)

// wellformed accepts CBOR that is nested at most maxReadDepth levels deep. It leaves the width to checkCBOR.
var wellformed = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: maxReadDepth, MaxArrayElements: 1 << 30, MaxMapPairs: 1 << 30}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

// checkCBOR returns an error if a record's bytes are malformed or exceed the limits. It allocates nothing.
func checkCBOR(b []byte) error {
	if wellformed.Wellformed(b) != nil {
		return errTooDeep
	}
	const byteString, textString, object, tag = 2, 3, 5, 6 // major types in RFC 8949
	objects, items := 0, 0
	for len(b) > 0 {
		major, argument := b[0]>>5, int(b[0]&31)
		b = b[1:]
		if argument == 31 { // An indefinite length is followed by items.
			argument = 0
		} else if argument >= 24 { // The argument is in the next 1, 2, 4 or 8 bytes.
			size := 1 << (argument - 24)
			for argument = 0; size > 0; size-- {
				argument, b = argument<<8|int(b[0]), b[1:]
			}
		}
		switch major {
		case byteString, textString:
			b = b[argument:]
		case object:
			objects++
		case tag:
			continue
		}
		items++
	}
	return checkWidth(objects, items)
}

// checkJSON is like checkCBOR, but does not check that b is valid JSON. It never counts less than
// checkCBOR does for the same record.
func checkJSON(b []byte) error {
	depth, objects, items, inString := 0, 0, 1, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			if depth++; depth > maxReadDepth {
				return errTooDeep
			}
			if items++; c == '{' {
				objects++
			}
		case c == '}' || c == ']':
			depth--
		case c == ',' || c == ':':
			items++
		}
	}
	return checkWidth(objects, items)
}

func checkWidth(objects, items int) error {
	if objects > maxObjects || items > maxItems {
		return errTooWide
	}
	return nil
}

// Footprint estimates the bytes of memory that a value of the data model occupies. Code that keeps
// the records of another account limits their total footprint, which can be 100 times their size.
func Footprint(value any) int {
	const perItem, perObject = 32, 320
	size := perItem
	switch v := value.(type) {
	case string:
		size += len(v)
	case atdata.Bytes:
		size += len(v)
	case atdata.Blob:
		size += perObject + len(v.MimeType)
	case []any:
		for _, item := range v {
			size += Footprint(item)
		}
	case map[string]any:
		size += perObject
		for name, item := range v {
			size += len(name) + Footprint(item)
		}
	}
	return size
}
