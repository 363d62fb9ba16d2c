package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

const (
	// spareDelay lets a new guest boot before the next spare is copied.
	spareDelay = 2 * time.Second
	// spareMargin is the space above the floor that a spare must leave. It exceeds the provider's reserve, below
	// which the spare is deleted again.
	spareMargin = 2 << 30
)

// spares keeps one copy of the newest guest's image, so that the next guest does not wait for a copy.
type spares struct {
	// newGuests receives the directory of each guest that starts without a disk.
	newGuests chan string
	delay     time.Duration
	space     func(dir string) (freespace.Space, error)
}

func newSpares() *spares {
	return &spares{newGuests: make(chan string, 1), delay: spareDelay, space: freespace.Of}
}

// starting is called before the guest in a directory starts.
func (s *spares) starting(dir string) {
	if machine.HasContainerDisk(dir) {
		return
	}
	select {
	case s.newGuests <- dir:
	default: // The spare is copied after an earlier guest's start.
	}
}

// run replaces the spare after each new guest, until ctx is canceled.
func (s *spares) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case dir := <-s.newGuests:
			if err := s.replace(ctx, dir); err != nil && ctx.Err() == nil {
				klog.FromContext(ctx).Error(err, "Failed to copy a spare disk, so the next guest starts more slowly")
			}
		}
	}
}

// replace waits until a guest has its disk, and then copies its image if the host has room.
func (s *spares) replace(ctx context.Context, dir string) error {
	image, err := base(dir)
	if err != nil || image == "" {
		return err
	}
	// After a timeout, the guest has been deleted or waits for space.
	_ = wait.PollUntilContextTimeout(ctx, s.delay, time.Minute, false, func(context.Context) (bool, error) {
		_, err := os.Stat(dir)
		return machine.HasContainerDisk(dir), err
	})
	spare := machine.Spare(image)
	if _, err := os.Stat(spare); err == nil {
		return nil
	}
	machine.DeleteSpares(filepath.Dir(image))
	var file syscall.Stat_t
	if err := syscall.Stat(image, &file); err != nil {
		return err
	}
	const blockSize = 512
	if space, err := s.space(filepath.Dir(image)); err != nil || space.Usable() < file.Blocks*blockSize+spareMargin {
		return err
	}
	return copyDurably(ctx, image, spare)
}

// copyDurably copies a sparse file, or clones it if the file system can. The copy gets its name when it is complete.
func copyDurably(ctx context.Context, from, to string) error {
	// The name is unique, because several controllers can share the directory.
	partial := fmt.Sprintf("%s-%d", to, time.Now().UnixNano())
	defer os.Remove(partial)                                                                                         //nolint:errcheck // on success, the file has been renamed
	if output, err := exec.CommandContext(ctx, "cp", "--reflink=auto", from, partial).CombinedOutput(); err != nil { //nolint:gosec // paths of the cache
		return errors.Join(err, errors.New(strings.TrimSpace(string(output))))
	}
	if err := atomicfile.Sync(partial); err != nil {
		return err
	}
	return os.Rename(partial, to)
}
