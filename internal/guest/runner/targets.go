//go:build linux

package runner

import (
	"bytes"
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

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// transferRecord describes the last transfer that has changed a target. It is part of the data.
type transferRecord struct {
	// Version is 0 until a transfer has finished.
	Version int    `json:"version,omitempty"`
	Source  string `json:"source,omitempty"`
	// At is in nanoseconds since 1970.
	At int64 `json:"at,omitempty"`
	// Unfinished is true while the files of a later transfer are being put in place.
	Unfinished bool `json:"unfinished,omitempty"`
}

// copiedFile is an entry in the index of a target. Its File describes the source.
type copiedFile struct {
	filetree.File
	// The guest's file had these times when it was last known to have the Digest.
	GuestModTime, GuestChangeTime int64
	// Action is what a transfer has yet to do with the entry.
	Action fileAction
}

// destination is a target as this guest has it.
type destination struct {
	project.Target
	// dir is empty for a volume that does not exist.
	dir      string
	hasFiles bool
	record   transferRecord
	// Only inspectTarget sets the remaining fields. The index lists each directory before its contents.
	state project.TargetState
	index []copiedFile
}

func (f files) transferRecordFile(key string) string { return f.state("runner/transfers", key+".json") }

func (f files) transferIndexFile(key string) string { return f.state("runner/transfers", key+".index") }

// locate finds a target without reading its files.
func (r *Runner) locate(ctx context.Context, t project.Target) (_ *destination, err error) {
	d := &destination{Target: t}
	if d.record, err = readJSON[transferRecord](r.transferRecordFile(t.Key())); err != nil {
		return nil, err
	}
	if d.dir, err = r.targetDir(ctx, t); err != nil {
		return nil, err
	}
	err = d.walk(func(f filetree.File) error {
		if f.Mode.IsDir() || t.Volume == "" && mayBeMountPoint(&f) {
			return nil
		}
		d.hasFiles = true
		return fs.SkipAll
	})
	if errors.Is(err, fs.ErrNotExist) { // A service is writing.
		d.hasFiles = true
		return d, nil
	}
	return d, err
}

func (r *Runner) targetDir(ctx context.Context, t project.Target) (string, error) {
	if t.Volume == "" {
		if !filepath.IsLocal(t.Path) {
			return "", fmt.Errorf("invalid mount %q", t.Path)
		}
		return r.path(project.Root, t.Path), nil
	}
	volumes, err := r.docker.Volumes(ctx)
	for _, v := range volumes {
		if v.Name == t.Volume {
			return r.path(v.Mountpoint), err
		}
	}
	return "", err
}

// mayBeMountPoint reports whether a file is empty. Docker creates such a file to mount another on it.
func mayBeMountPoint(f *filetree.File) bool { return f.Mode.IsRegular() && f.Size == 0 }

// walk visits nothing if the target does not exist.
func (d *destination) walk(visit func(filetree.File) error) error {
	if _, err := os.Lstat(d.dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return filetree.Walk(d.dir, d.IsNested, visit)
}

// wasEmptied reports whether a service may have deleted the files of a mount. To ask for a new copy, the user removes the mount's
// directory, unless it contains other mounts.
func (d *destination) wasEmptied() bool {
	return d.Volume == "" && d.record.Version > 0 && len(d.Nested) == 0 && exists(d.dir)
}

// inspectTarget determines whether a transfer may change a target.
func (r *Runner) inspectTarget(ctx context.Context, t project.Target) (*destination, error) {
	d, err := r.locate(ctx, t)
	if err != nil {
		return nil, err
	}
	unchanged := false
	switch {
	case d.record.Unfinished || !d.hasFiles && !d.wasEmptied():
		d.state = project.TargetLacking
		return d, nil
	case t.Volume != "":
	case d.record.Version == 0:
		unchanged, err = r.adoptUpload(ctx, d)
	default:
		unchanged, err = r.matchesIndex(ctx, d)
	}
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist): // A file vanishes only if a service is writing.
		return nil, err
	case err == nil && unchanged:
		d.state = project.TargetCopy
	default:
		d.state, d.index = project.TargetData, nil
	}
	return d, nil
}

// adoptUpload indexes a mount that has outgrown the Secret, unless it has changed in the guest.
func (r *Runner) adoptUpload(ctx context.Context, d *destination) (unchanged bool, _ error) {
	old, err := r.linked(active)
	if err != nil {
		return false, err
	}
	u := upload{key: d.Key(), path: d.Path}
	layout := &revision{}
	for _, nested := range d.Nested {
		layout.uploads = append(layout.uploads, upload{path: path.Join(d.Path, nested)})
	}
	matches, err := r.hasFingerprint(old, layout, u, []string{r.uploadRecord(u).fingerprint})
	if err != nil || !matches {
		return false, err
	}
	return true, d.indexPresentFiles(ctx, keepFile)
}

func (d *destination) indexPresentFiles(ctx context.Context, pending fileAction) error {
	return d.walk(func(f filetree.File) (err error) {
		if mayBeMountPoint(&f) {
			return nil
		}
		if f.Mode.IsRegular() {
			f.Digest, err = filetree.HashFile(ctx, filepath.Join(d.dir, f.Path))
		}
		d.index = append(d.index, copiedFile{File: f, Action: pending})
		return err
	})
}

// timestampTick exceeds the resolution of the kernel's file times. A second write within it can keep a file's times.
const timestampTick = 20 * time.Millisecond

// matchesIndex reports whether nothing has written to a mount. Like a fingerprint, it ignores directories, modes and owners.
// A program can keep a file's size and its modification time, but not its change time. That time also moves after a chown or a restore,
// so then the content decides.
func (r *Runner) matchesIndex(ctx context.Context, d *destination) (bool, error) {
	stored, err := readIndex(r.transferIndexFile(d.Key()))
	if err != nil {
		return false, nil //nolint:nilerr // in doubt, the mount is data
	}
	d.index = slices.DeleteFunc(stored, func(e copiedFile) bool { return d.IsNested(e.Path) })
	settled := time.Now().Add(-timestampTick).UnixNano()
	touched, same, err := d.compareTimes()
	if err != nil || !same || len(touched) == 0 {
		return same, err
	}
	for e, changeTime := range touched {
		digest, err := filetree.HashFile(ctx, filepath.Join(d.dir, e.Path))
		if err != nil || digest != e.Digest {
			return false, err
		}
		if changeTime < settled {
			e.GuestChangeTime = changeTime
		}
	}
	r.refreshIndex(d)
	return true, nil
}

// compareTimes compares a mount with its index, and returns the new change times of the files that are otherwise the same.
func (d *destination) compareTimes() (touched map[*copiedFile]int64, same bool, _ error) {
	unseen := byPath(d.index)
	maps.DeleteFunc(unseen, func(_ string, e *copiedFile) bool { return e.Mode.IsDir() })
	touched, same = map[*copiedFile]int64{}, true
	err := d.walk(func(f filetree.File) error {
		e := unseen[f.Path]
		delete(unseen, f.Path)
		switch {
		case e == nil:
			same = f.Mode.IsDir() || mayBeMountPoint(&f)
		case f.Mode.Type() != e.Mode.Type() || f.Size != e.Size || f.Link != e.Link:
			same = false
		case f.Mode.IsRegular() && f.ChangeTime != e.GuestChangeTime:
			same = f.ModTime == e.GuestModTime
			touched[e] = f.ChangeTime
		}
		if !same {
			return fs.SkipAll
		}
		return nil
	})
	return touched, same && len(unseen) == 0, err
}

func byPath(index []copiedFile) map[string]*copiedFile {
	found := make(map[string]*copiedFile, len(index))
	for i := range index {
		found[index[i].Path] = &index[i]
	}
	return found
}

// refreshIndex stores new times of the same files, if that is possible. It only spares the next deploy from reading those files.
func (r *Runner) refreshIndex(d *destination) {
	unlock, _ := r.tryLock(transferLock, filelock.Exclusive)
	if unlock == nil {
		return
	}
	defer unlock()
	record, _ := readJSON[transferRecord](r.transferRecordFile(d.Key()))
	if record == d.record && record.Version > 0 && !r.fenced() {
		_ = r.writeIndex(r.transferIndexFile(d.Key()), d.index)
	}
}

func readIndex(name string) ([]copiedFile, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // the file is only read
	return filetree.Decode[copiedFile](file)
}

func (f files) writeIndex(name string, index []copiedFile) error {
	var content bytes.Buffer
	if err := filetree.Encode(&content, index); err != nil {
		return err
	}
	return f.write(name, content.Bytes())
}
