package standalone

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/installation/localserver"
)

const (
	// maxReserve is the maximum size of the reserve in bytes. On a small disk, the reserve is a
	// sixteenth of the disk's size instead.
	maxReserve = 256 << 20
	// databaseMargin is the number of bytes that are preallocated beyond the end of the store's
	// database file. If the disk fills up, the database can grow into this space until the next
	// check.
	databaseMargin = 16 << 20
	// guestReserveFile occupies up to maxGuestReserve bytes. Only the owner deletes it, so that paused guests run long
	// enough for a cleanup. If the service did that, the guests would use up the space while nobody watches.
	guestReserveFile, maxGuestReserve = reserveFile + "-for-guests", 1 << 30
	// reasonDiskFull is the reason of the offer's Ready condition while the service is using its
	// reserved disk space.
	reasonDiskFull = "DataDiskFull"
)

// reserve uses two files to set aside disk space for the store and the ledgers. It frees that space
// when the disk is full.
type reserve struct {
	dir string
	// forGuests is true if the machine pauses its guests when the disk is full.
	forGuests bool
	// space returns the size and the free space of the directory's disk.
	space func(dir string) (total, free int64, err error)
	// problem is set when the reserve is released, and cleared when there is enough free space
	// again.
	problem atomic.Pointer[bidder.Warning]
	// database is the size that the store's database had when space was last preallocated for it.
	database int64
}

// run adjusts the reserve until ctx is canceled.
func (r *reserve) run(ctx context.Context, running installation.Running) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		before := r.problem.Load()
		if r.adjust(ctx, false); r.problem.Load() != before && running.Controllers.Bidder != nil {
			running.Controllers.Bidder.Refresh()
		}
	}, time.Second)
}

// adjust frees or restores the reserved space. If the disk fills up while the service runs, adjust
// frees only half of the reserve. It keeps the other half for the next startup, because the store
// needs free space to open. By then, other programs may have used up the first half.
//
// There is no reserve on a file system that cannot preallocate space.
func (r *reserve) adjust(ctx context.Context, starting bool) {
	total, free, err := r.space(r.dir)
	if err != nil || total == 0 {
		return
	}
	size, log := min(maxReserve, total/16), klog.FromContext(ctx)
	whileRunning, forStart := filepath.Join(r.dir, reserveFile), filepath.Join(r.dir, reserveFile+"-for-start")
	if free < size/2 {
		if _ = os.Remove(whileRunning); starting { // the files may already be gone
			_ = os.Remove(forStart)
		}
		problem := &bidder.Warning{Reason: reasonDiskFull, Message: "the disk of " + r.dir + " is full, and the service is using its reserve: free some space"}
		if r.problem.CompareAndSwap(nil, problem) {
			log.Error(errors.New(problem.Message), "The disk is full")
		}
	}
	if free >= 2*size && r.problem.Swap(nil) != nil {
		log.Info("The disk has enough free space again", "dataDir", r.dir)
	}
	// Restoring the reserve must leave enough space for the provider to run guests.
	if free >= 5*size {
		restoreFile(whileRunning, size/2)
		restoreFile(forStart, size/2)
	}
	if size := min(maxGuestReserve, total/8); r.forGuests && free >= 5*size {
		restoreFile(filepath.Join(r.dir, guestReserveFile), size)
	}
	database := localserver.EtcdDatabase(filepath.Join(r.dir, "etcd"))
	if info, err := os.Stat(database); err == nil && info.Size() != r.database && allocateFile(database, 0, info.Size()+databaseMargin) == nil {
		r.database = info.Size()
	}
}

func restoreFile(path string, size int64) {
	if exists(path) {
		return
	}
	if err := allocateFile(path, os.O_CREATE, size); err == nil {
		_ = os.Truncate(path, size) // The length only shows the owner where the space is.
	} else if !errors.Is(err, errors.ErrUnsupported) {
		_ = os.Remove(path) // the next call tries again
	}
}

func allocateFile(path string, flags int, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(allocate(f, size), f.Close())
}
