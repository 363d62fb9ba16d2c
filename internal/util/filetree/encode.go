package filetree

import (
	"encoding/gob"
	"fmt"
	"io"
	"slices"
)

// Encode writes a list of files in parts, so that it needs little memory. JSON would change the names that are not UTF-8.
func Encode[T any](w io.Writer, list []T) error {
	encoder := gob.NewEncoder(w)
	for part := range slices.Chunk(list, 1000) {
		if err := encoder.Encode(part); err != nil {
			return err
		}
	}
	return encoder.Encode([]T{})
}

// Decode reads what Encode has written. It fails if the list is incomplete.
func Decode[T any](r io.Reader) (list []T, _ error) {
	decoder := gob.NewDecoder(r)
	for {
		var part []T
		if err := decoder.Decode(&part); err != nil {
			return nil, fmt.Errorf("the list of files is incomplete: %w", err)
		}
		if len(part) == 0 {
			return list, nil
		}
		list = append(list, part...)
	}
}
