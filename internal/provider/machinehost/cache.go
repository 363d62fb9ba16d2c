package machinehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// keepFailure is how long the cache remembers a failed download before it retries. Until then,
	// the cache returns the download's error. The period is long enough to reconcile all waiting
	// deployments, so that each of them receives the error.
	keepFailure = 15 * time.Second
	// keepUnused is how long an image stays in the cache after the last guest that used it was
	// deleted.
	keepUnused = 7 * 24 * time.Hour
	// expireInterval is how often the cache checks for unused images.
	expireInterval = time.Hour
	// partialPrefix is the prefix of the file name of an unfinished download.
	partialPrefix = ".new-"
)

// cache downloads images in the background, and deletes the images that no guest uses any more. An
// image file's modification time records when the image was last known to be in use.
type cache struct {
	dir    string
	format Format
	// guestDirs returns the directories of all guests.
	guestDirs    func() ([]string, error)
	stallTimeout time.Duration
	space        func(dir string) (freespace.Space, error)

	ctx     context.Context // controls the lifetime of the downloads
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	downloads map[string]*download     // by URL and checksum
	sources   map[string]*availability // by URL and checksum
}

func newCache(dir string, format Format, guestDirs func() ([]string, error)) *cache {
	c := &cache{dir: dir, format: format, guestDirs: guestDirs, stallTimeout: stallTimeout, downloads: map[string]*download{}}
	c.space, c.sources = freespace.Of, map[string]*availability{}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// path returns where an image is stored.
func (c *cache) path(i *image) string { return filepath.Join(c.dir, i.digest+c.format.Extension) }

// ensure returns nil if the image is in the cache. If a download has failed recently, it returns
// that download's error. Otherwise it starts a download and returns a provider.PendingError.
func (c *cache) ensure(i *image) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := os.Chtimes(c.path(i), time.Time{}, time.Now()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.ctx.Err(); err != nil {
		return err
	}
	for key, d := range c.downloads {
		if d.err != nil && time.Since(d.failedAt) > keepFailure {
			delete(c.downloads, key)
		}
	}
	d := c.downloads[i.key()]
	if d == nil {
		d = c.start(i)
	}
	if d.err != nil {
		return d.err
	}
	return &provider.PendingError{Code: provider.CodeImageDownloading, Progress: d.progress()}
}

// start starts a download. The caller must hold c.mu.
func (c *cache) start(i *image) *download {
	d := &download{stallTimeout: c.stallTimeout, dir: c.dir, space: c.space}
	c.downloads[i.key()] = d
	c.running.Go(func() {
		err := fetchError(i, c.fetch(c.ctx, i, d))
		c.mu.Lock()
		defer c.mu.Unlock()
		if d.err, d.failedAt = err, time.Now(); err == nil {
			delete(c.downloads, i.key())
		}
		a := c.availabilityOf(i)
		a.downloadFailed = err != nil
		a.record(err, d.received.Load())
	})
	return d
}

// run deletes unused images until ctx is canceled, and then stops the downloads.
func (c *cache) run(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		if err := c.expire(time.Now()); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to delete unused images")
		}
	}, expireInterval)
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
}

// expire deletes abandoned downloads. It also deletes old images if no disk depends on them. It
// deletes nothing if it cannot read a guest's disk.
func (c *cache) expire(now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, err := os.ReadDir(c.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	used, err := c.used()
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		path, keep := filepath.Join(c.dir, e.Name()), keepUnused
		if strings.HasPrefix(e.Name(), partialPrefix) {
			keep = fetchTimeout
		} else if !cachedName.MatchString(strings.TrimSuffix(e.Name(), c.format.Extension)) {
			continue
		}
		if used[e.Name()] {
			errs = append(errs, os.Chtimes(path, time.Time{}, now))
		} else if info, err := e.Info(); err == nil && now.Sub(info.ModTime()) > keep {
			errs = append(errs, os.RemoveAll(machine.Spare(path)), os.Remove(path))
		}
	}
	return errors.Join(errs...)
}

// used returns the file names of the images that disks depend on.
func (c *cache) used() (map[string]bool, error) {
	dirs, err := c.guestDirs()
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, dir := range dirs {
		base, err := c.format.Base(dir)
		if err != nil {
			return nil, err
		}
		if _, err := os.Lstat(dir); base == "" && err != nil {
			return nil, fmt.Errorf("a disk may have moved while its image was determined: %w", err)
		}
		used[filepath.Base(base)] = true
	}
	return used, nil
}
