package client

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// maxValues limits a reply that can have lists of objects, in which two bytes of JSON cost hundreds of bytes of memory.
const maxValues = 10_000

// decodeObjects decodes such a reply. An error wraps ErrRefused.
func decodeObjects(reply []byte, result any) error {
	if bytes.Count(reply, []byte(",")) >= maxValues || json.Unmarshal(reply, result) != nil {
		return fmt.Errorf("%w: the response is invalid, or has more than %d values", ErrRefused, maxValues)
	}
	return nil
}
