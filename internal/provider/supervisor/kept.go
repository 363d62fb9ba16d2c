package supervisor

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// keptDir has a subdirectory for each workspace. That subdirectory contains the workspace's
	// kept disks, each named after its ID.
	keptDir = "kept"
	// keptFile describes a kept disk and is stored in the disk's directory. This file is called the
	// disk's entry. Removing the file marks the disk as deleted. The removal is a single step and
	// requires no free space. A disk's directory without this file is therefore garbage.
	keptFile = "kept.json"
)

// keptEntry is the content of keptFile.
type keptEntry struct {
	provider.KeptDisk
	// Origin is copied from the guest's record, because the guest's instance ID depends on it.
	Origin string `json:"origin,omitempty"`
}

// disk returns the KeptDisk in e, or nil if e is nil.
func (e *keptEntry) disk() *provider.KeptDisk {
	if e == nil {
		return nil
	}
	return &e.KeptDisk
}

// readEntry returns the entry in a directory, or nil if there is none.
func readEntry(dir string) (*keptEntry, error) {
	e := &keptEntry{}
	if found, err := readJSON(filepath.Join(dir, keptFile), e); !found {
		return nil, err
	}
	return e, nil
}

func (p *Provider) keptPath(workspace, id string) string {
	return filepath.Join(p.config.Dir, keptDir, workspace, id)
}

// lockKept locks all kept disks. A caller that also needs a deployment's lock must acquire the
// deployment's lock first.
func (p *Provider) lockKept(ctx context.Context) (unlock func(), err error) {
	return lockFile(ctx, filepath.Join(p.config.Dir, "kept.lock"))
}

// keptDirs returns the directories of the kept disks in a provider's directory.
func keptDirs(dir string) ([]string, error) {
	root := filepath.Join(dir, keptDir)
	if found, err := exists(root); !found {
		return nil, err
	}
	return dirsBelow(root, "", "")
}

// keptCache caches the content of each keptFile, so that listing an unchanged disk requires only
// one lstat call.
type keptCache struct {
	mu      sync.Mutex
	entries map[string]*cachedEntry // keyed by directory

	// untidy is set if there may be disks to measure or leftover directories to remove.
	untidy atomic.Bool
	watch  sync.Once
}

type cachedEntry struct {
	file fs.FileInfo
	disk provider.KeptDisk
	// bytes is 0 until the disk has been measured.
	bytes atomic.Int64
}

// Kept implements provider.Keeper. Disk sizes are measured in the background, so a disk's size is
// unknown until it has been measured.
func (p *Provider) Kept(ctx context.Context) ([]provider.KeptDisk, error) {
	entries, garbage, err := p.listKept(ctx)
	disks, untidy := disksOf(entries), len(garbage) > 0
	for i := range disks {
		untidy = untidy || disks[i].Bytes == 0
	}
	if untidy {
		p.keptChanged()
	}
	return disks, err
}

func disksOf(entries []*cachedEntry) []provider.KeptDisk {
	disks := make([]provider.KeptDisk, len(entries))
	for i, e := range entries {
		disks[i] = e.disk
		disks[i].Bytes = e.bytes.Load()
	}
	return disks
}

// listKept returns the kept disks. Its second result lists the directories that have no keptFile.
// If a disk's keptFile is unreadable, the disk appears in neither result. Such a disk is therefore
// never deleted, and the other disks are still listed.
func (p *Provider) listKept(ctx context.Context) (entries []*cachedEntry, garbage []string, err error) {
	dirs, err := keptDirs(p.config.Dir)
	if err := errors.Join(err, p.checkVolume()); err != nil {
		return nil, nil, err
	}
	p.kept.mu.Lock()
	defer p.kept.mu.Unlock()
	current := make(map[string]*cachedEntry, len(dirs))
	for _, dir := range dirs {
		switch e, err := p.kept.read(dir); {
		case err != nil:
			klog.FromContext(ctx).V(1).Info("Skipping a kept disk whose entry is unreadable", "err", err)
		case e == nil:
			garbage = append(garbage, dir)
		default:
			current[dir], entries = e, append(entries, e)
		}
	}
	p.kept.entries = current
	return entries, garbage, nil
}

// read returns the entry in a directory, or nil if there is none. The caller must hold c.mu.
func (c *keptCache) read(dir string) (*cachedEntry, error) {
	file, err := os.Lstat(filepath.Join(dir, keptFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if e := c.entries[dir]; e != nil && os.SameFile(e.file, file) && e.file.ModTime().Equal(file.ModTime()) {
		return e, nil
	}
	e, err := readEntry(dir)
	if e == nil {
		return nil, err
	}
	return &cachedEntry{file: file, disk: e.KeptDisk}, nil
}

// tidyKept completes interrupted deletions, and returns the kept disks with their sizes.
func (p *Provider) tidyKept(ctx context.Context) ([]provider.KeptDisk, error) {
	entries, garbage, err := p.listKept(ctx)
	for _, dir := range garbage {
		if _, err := p.removeKept(ctx, dir, nil); err != nil && ctx.Err() == nil { // It must not prevent an eviction.
			klog.FromContext(ctx).Error(err, "Failed to remove the files of a deleted disk")
		}
	}
	for _, e := range entries {
		if e.bytes.Load() == 0 {
			// A kept disk cannot grow and is measured only once, so all of its files count.
			bytes, _ := diskUsage(ctx, p.keptPath(e.disk.Workspace, e.disk.ID), math.MaxInt)
			e.bytes.Store(max(1, bytes))
		}
	}
	return disksOf(entries), err
}

// DeleteKept implements provider.Keeper.
func (p *Provider) DeleteKept(ctx context.Context, disk *provider.KeptDisk) error {
	if len(validation.IsDNS1123Label(disk.Workspace))+len(validation.IsDNS1123Label(disk.ID)) > 0 {
		return nil // No disk has such a name.
	}
	if err := p.checkVolume(); err != nil {
		return err
	}
	_, err := p.removeKept(ctx, p.keptPath(disk.Workspace, disk.ID), &disk.Ref)
	return err
}

// removeKept removes a directory below keptDir in two cases: if the directory has no keptFile, or
// if the keptFile names the given deployment as the disk's owner. It reports whether it removed a
// keptFile.
func (p *Provider) removeKept(ctx context.Context, dir string, owner *provider.Ref) (bool, error) {
	unlock, err := p.lockKept(ctx)
	if err != nil {
		return false, err
	}
	unlock = sync.OnceFunc(unlock)
	defer unlock()
	if found, err := exists(dir); !found { // An undeleted disk can return to this path.
		return false, err
	}
	e, err := readEntry(dir)
	if err != nil || e != nil && (owner == nil || e.Ref != *owner) {
		return false, err
	}
	if e != nil {
		if err := os.Remove(filepath.Join(dir, keptFile)); err != nil {
			return false, err
		}
		if err := atomicfile.Sync(dir); err != nil && !isFull(err) {
			return true, err
		}
		p.step("entry")
	}
	unlock() // Removing many files is slow, and must not delay a Keep call.
	return e != nil, os.RemoveAll(dir)
}
