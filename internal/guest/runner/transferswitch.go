//go:build linux

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// applyTransfers puts the files in place that were sent for a revision. It fails unless the revision then has all its data.
func (r *Runner) applyTransfers(ctx context.Context, old, v *revision) (warnings []string, _ error) {
	for _, t := range r.knownTargets(v) {
		if r.dueTransfer(v, t.Key()) == nil { // A restart must not wait for the lock.
			continue
		}
		isData, err := r.applyTransfer(ctx, old, v, t.Key())
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s cannot be updated: %w", t.Describe(), err)
		case isData:
			warnings = append(warnings, v.dataWarning(upload{path: t.Path}))
		}
	}
	return append(warnings, r.otherFiles(v, v.lastUpdate().Kind)...), r.requireData(ctx, v, false)
}

// applyTransfer leaves a mount alone that has become data since its transfer began.
func (r *Runner) applyTransfer(ctx context.Context, old, v *revision, key string) (isData bool, _ error) {
	unlock, err := r.lock(ctx, transferLock, filelock.Exclusive)
	if err != nil {
		return false, err
	}
	defer unlock()
	sealed := r.dueTransfer(v, key)
	if sealed == nil {
		return false, errOvertaken
	}
	if err := r.prepareTarget(ctx, old, v, sealed.Target); err != nil {
		return false, err
	}
	d, err := r.inspectTarget(ctx, sealed.Target)
	switch {
	case err != nil:
		return false, err
	case d.record.Unfinished || d.state == sealed.State:
		return false, r.fill(d, sealed)
	case d.state == project.TargetData && d.Volume == "":
		return true, r.discardSpool(key)
	}
	return false, cmp.Or(r.discardSpool(key), errors.New("it has changed in the guest during the deploy: run the command again"))
}

// prepareTarget stops the containers that can see a target, and creates its place. Docker does not restart those containers at boot.
func (r *Runner) prepareTarget(ctx context.Context, old, v *revision, t project.Target) error {
	o, err := r.observe(ctx, v)
	if err != nil {
		return err
	}
	if err := r.stop(ctx, old, users(t, o)); err != nil {
		return err
	}
	if t.Volume != "" { // If Compose created the volume, Docker would fill it from the image.
		labels := map[string]string{docker.LabelProject: v.name, "com.docker.compose.volume": t.VolumeKey}
		maps.Copy(labels, v.Volumes[t.VolumeKey].Labels)
		_, err := r.docker.CreateVolume(ctx, t.Volume, labels)
		return err
	}
	root, err := os.OpenRoot(r.path(project.Root)) // A service may have made links that lead elsewhere.
	if err != nil {
		return err
	}
	return errors.Join(root.MkdirAll(path.Dir(t.Path), 0o755), root.Close())
}

// fill applies a sealed transfer. It can be repeated, and until it has finished, the record holds the project back.
func (r *Runner) fill(d *destination, sealed *sealedTransfer) (err error) {
	key := d.Key()
	if d.index, err = readIndex(r.spool(key, sealedIndexFile)); err != nil {
		return err
	}
	d.record.Unfinished = true
	if err := r.writeJSON(r.transferRecordFile(key), d.record); err != nil {
		return err
	}
	if err := r.placeEntries(d); err != nil {
		return err
	}
	if err := syncAll(d.dir); err != nil {
		return err
	}
	record := transferRecord{Version: d.Version, Source: sealed.Source, At: max(r.now().UnixNano(), d.record.At+1)}
	if d.Volume == "" {
		if err := r.recordMount(d, record); err != nil {
			return err
		}
	}
	if err := r.writeJSON(r.transferRecordFile(key), record); err != nil {
		return err
	}
	return r.discardSpool(key)
}

// placeEntries performs the actions of an index. It makes each listed directory a real one before it enters it, and so follows no link.
func (f files) placeEntries(d *destination) error {
	if err := d.deleteEntries(); err != nil {
		return err
	}
	contents := f.spool(d.Key(), contentsDir)
	for i := range d.index {
		if err := f.beforeWrite(); err != nil {
			return err
		}
		if err := d.place(&d.index[i], contents); err != nil {
			return err
		}
	}
	for i := len(d.index) - 1; i >= 0; i-- { // A directory gets its time after its contents.
		if err := d.setAttributes(&d.index[i]); err != nil {
			return err
		}
	}
	return nil
}

// deleteEntries finds the entries in a walk, because in a repeated switch, their paths can lead through a new link.
func (d *destination) deleteEntries() error {
	isDeleted := func(e copiedFile) bool { return e.Action == deleteFile }
	if !slices.ContainsFunc(d.index, isDeleted) {
		return nil
	}
	var found []string
	entries := byPath(d.index)
	err := d.walk(func(f filetree.File) error {
		if e := entries[f.Path]; e != nil && isDeleted(*e) {
			found = append(found, f.Path)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(found) {
		if err := os.Remove(filepath.Join(d.dir, name)); err != nil && !errors.Is(err, unix.ENOTEMPTY) { // It can contain a mount.
			return err
		}
	}
	d.index = slices.DeleteFunc(d.index, isDeleted)
	return nil
}

func (d *destination) place(e *copiedFile, contents string) error {
	name := filepath.Join(d.dir, e.Path)
	var create func() error
	switch {
	case e.Mode.IsDir():
		if info, err := os.Lstat(name); err == nil && info.IsDir() {
			return nil
		}
		e.Action = createFile // A service may have removed an empty directory.
		create = func() error { return os.Mkdir(name, 0o700) }
	case e.Action != createFile:
		return nil
	case e.HardLink != "":
		create = func() error { return os.Link(filepath.Join(d.dir, e.HardLink), name) }
	case e.Mode.Type() == fs.ModeSymlink:
		create = func() error { return os.Symlink(e.Link, name) }
	default:
		create = func() error { return moveContent(filepath.Join(contents, project.ContentName(e.Path)), name) }
	}
	if err := create(); !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := os.RemoveAll(name); err != nil {
		return err
	}
	return create()
}

// moveContent also succeeds if an interrupted switch has moved the file.
func moveContent(from, to string) error {
	err := os.Rename(from, to)
	if errors.Is(err, fs.ErrNotExist) {
		if info, missing := os.Lstat(to); missing == nil && info.Mode().IsRegular() {
			return nil
		}
	}
	return err
}

func (d *destination) setAttributes(e *copiedFile) error {
	if e.Action == keepFile {
		return nil
	}
	name := filepath.Join(d.dir, e.Path)
	if os.Geteuid() == 0 {
		if err := os.Lchown(name, e.UID, e.GID); err != nil {
			return err
		}
	}
	if e.Mode.Type() != fs.ModeSymlink {
		if err := os.Chmod(name, e.Mode); err != nil {
			return err
		}
	}
	at := unix.NsecToTimespec(e.ModTime)
	return unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}

// recordMount stores the index by which later writes are noticed. It also changes the record of the upload, so that Compose recreates
// the containers. No fingerprint matches that record.
func (f files) recordMount(d *destination, record transferRecord) error {
	for i := range d.index {
		e := &d.index[i]
		e.Action = keepFile
		if e.Mode.IsRegular() {
			now, _ := filetree.Stat(filepath.Join(d.dir, e.Path)) // A missing file makes the mount data.
			e.GuestModTime, e.GuestChangeTime = now.ModTime, now.ChangeTime
		}
	}
	time.Sleep(timestampTick)
	if err := f.writeIndex(f.transferIndexFile(d.Key()), d.index); err != nil {
		return err
	}
	return f.write(f.state("mounts", d.Key()), fmt.Appendln(nil, "large", "large", record.At))
}
