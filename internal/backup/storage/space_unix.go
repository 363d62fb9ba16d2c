//go:build unix

package storage

import (
	"fmt"

	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// checkSpace leaves free space for the store and for guests, which can share the disk with the backups.
func checkSpace(dir string, size int) error {
	if space, err := freespace.Of(dir); err == nil && space.Total > 0 && space.Usable() < int64(size) {
		return fmt.Errorf("%w: the disk of the backup directory is full, with %d MiB left; free some space, or use another location", ErrNoSpace, space.Free>>20)
	}
	return nil
}
