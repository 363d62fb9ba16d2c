//go:build linux

package system

import (
	"context"
	"math"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// watchSpace freezes the guest while the host's disk is full. A virtual machine can repeat a failed write,
// but here such a write would turn the file system read-only. The guest therefore freezes while the host
// still has room for everything that all guests have not yet written back.
func (b *boot) watchSpace(running context.Context, paused machine.PauseMarker) {
	defer paused.Set(false)
	for frozen := false; ; {
		dirty := b.Groups.dirtyBytesOfAll()
		if full := !hasRoom(b.Dir, dirty, filepath.Dir(b.Spec.Image)); full != frozen && b.Groups.freeze(full) == nil {
			frozen = full
			paused.Set(frozen)
		}
		interval := machine.SpaceInterval(usableSpace(b.Dir) - dirty)
		if frozen {
			interval = time.Second
		}
		select {
		case <-running.Done():
			return
		case <-time.After(interval):
		}
	}
}

// hasRoom reports whether a directory has the given number of bytes above the floor. If necessary, it deletes the
// spare disk in the directory of the images.
func hasRoom(dir string, bytes int64, images string) bool {
	return bytes <= usableSpace(dir) || machine.DeleteSpares(images) && bytes <= usableSpace(dir)
}

// usableSpace returns the free bytes above the floor. If the measurement fails, the guest keeps running.
func usableSpace(dir string) int64 {
	space, err := freespace.Of(dir)
	if err != nil {
		return math.MaxInt64
	}
	return space.Usable()
}
