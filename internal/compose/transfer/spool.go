//go:build linux

package transfer

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// Receiver is the state of a target in a session.
type Receiver struct {
	*destination
	// Holding describes the target to the plugin.
	Holding project.Holding
	// replaces is true if the transfer applies only after the target's present files have been discarded.
	replaces bool
	// spool has the contents by project.ContentName. It is nil before Begin.
	spool map[string]spooledContent
	// offered is the list of a context. The list of a mount or an import can be too long to keep.
	offered []filetree.File
}

// Sealed describes a transfer that is complete, and waits for the switch to its revision.
type Sealed struct {
	Target           project.Target
	Revision, Digest string
	// The transfer applies only to a target that still has this coarse state and this record.
	State  project.TargetState
	Record Record
	// Replaces is true if the transfer also waits for a Replacement.
	Replaces bool
}

// These names are in the spool of a target.
const (
	sealFile        = "seal.json"
	sealedIndexFile = "index"
	scratchDir      = "scratch"
	ContentsDir     = "contents"
)

// Spool returns a path in the directory that keeps the transfers apart from the data. Its first element is a target's key.
func (s *Store) Spool(elements ...string) string {
	return s.Local("transfers", filepath.Join(elements...))
}

// Survey implements project.Survey, which every transfer begins with.
func (s *Store) Survey(ctx context.Context, q *project.Request) (*Receiver, error) {
	if q.Target.Context != "" {
		return s.surveyContext(q.Target)
	}
	d, err := s.inspect(ctx, q.Target)
	if err != nil {
		return nil, err
	}
	t := &Receiver{destination: d, Holding: project.Holding{
		State: d.facts.State().Coarse(), Version: d.record.Version, Digest: d.record.Digest,
		Unfinished: d.record.Unfinished, Changed: d.changed,
	}}
	if d.record.Unfinished { // Its files may still lack their attributes.
		return t, d.indexPresentFiles(ctx, adjustFile)
	}
	if t.replaces = q.Replace && t.Holding.State != project.TargetLacking; t.replaces {
		d.index = nil
		if err := d.checkBackedUp(); err != nil {
			return nil, err
		}
	}
	if q.Replace || d.IsImport() {
		t.Holding.Contents = d.summarize()
	}
	return t, nil
}

// summarize counts fewer files if a service deletes one meanwhile.
func (d *destination) summarize() (c project.Contents) {
	_ = d.walk(func(f filetree.File) error {
		if f.Mode.IsDir() {
			return nil
		}
		c.Files++
		c.Bytes += f.Size
		leaves := f.Path == filetree.Top || path.IsAbs(f.Link) || !filepath.IsLocal(path.Join(path.Dir(f.Path), f.Link))
		if f.Link != "" && leaves && d.Volume == "" { // The links in a volume refer to a container.
			c.OutwardLink = f.Path
		}
		if modified := time.Unix(0, f.ModTime); modified.After(c.ModifiedAt) && modified.Before(time.Now()) {
			c.ModifiedAt = modified.UTC()
		}
		return nil
	})
	return c
}

// Accepts reports whether an operation can follow the earlier ones.
func (t *Receiver) Accepts(operation project.Operation) bool {
	if t.Holding.State == project.TargetData && !t.replaces {
		return false
	}
	return t.spool != nil || operation == project.Begin || operation == project.Offer
}

// OpenSpool reads what earlier sessions have received. It trusts no record of that, because the guest may have lost power.
func (s *Store) OpenSpool(ctx context.Context, t *Receiver, restart bool) error {
	dir := s.Spool(t.Key(), ContentsDir)
	if err := s.WriteJSON(s.Spool(t.Key(), sealFile), Sealed{}); err != nil {
		return err
	}
	if restart {
		if err := s.Remove(dir); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	t.spool = map[string]spooledContent{}
	return filetree.Walk(dir, func(string) bool { return false }, func(file filetree.File) error {
		if file.Mode.IsDir() {
			return nil
		}
		digest, err := filetree.HashFile(ctx, filepath.Join(dir, file.Path))
		t.spool[file.Path] = spooledContent{size: file.Size, digest: digest}
		return err
	})
}

// openData returns the bytes that follow a request. A concurrent decoder could take the next request.
func openData(data io.Reader) (*zstd.Decoder, error) {
	return zstd.NewReader(data, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false))
}

// readList reads the list that follows a request.
func (t *Receiver) readList(data io.Reader) ([]filetree.File, error) {
	input, err := openData(data)
	if err != nil {
		return nil, err
	}
	defer input.Close()
	listed, err := filetree.Decode[filetree.File](input)
	if err != nil {
		return nil, err
	}
	if err := filetree.Check(listed); err != nil {
		return nil, fmt.Errorf("%s: %w", t.Describe(), err)
	}
	return listed, nil
}

// readPlan compares the list that follows a request with its target.
func (t *Receiver) readPlan(q *project.Request, data io.Reader) (*plan, error) {
	listed, err := t.readList(data)
	if err != nil {
		return nil, err
	}
	if t.Context != "" {
		t.offered = listed
	}
	// The index of an import has only the files of an unfinished one.
	return newPlan(&t.Target, t.index, listed, t.spool, q.Delete || t.IsImport()), nil
}

// Offer implements project.Offer.
func (s *Store) Offer(t *Receiver, q *project.Request, data io.Reader) (project.Difference, error) {
	plan, err := t.readPlan(q, data)
	if err != nil {
		return project.Difference{}, err
	}
	if t.Holding.State == project.TargetCopy && !t.replaces && t.learnSourceTimes(plan) {
		s.refreshIndex(t.destination)
	}
	return plan.Difference, nil
}

// learnSourceTimes records the times that another checkout has for the same contents, and reports whether there are any.
func (d *destination) learnSourceTimes(plan *plan) (learned bool) {
	known := byPath(d.index)
	for i := range plan.entries {
		e := &plan.entries[i]
		if old := known[e.Path]; e.Action == keepFile && e.HasContent() && !old.LooksLike(&e.File) {
			old.ModTime, old.ChangeTime = e.ModTime, e.ChangeTime
			learned = true
		}
	}
	return learned
}

var contentName = regexp.MustCompile(`^[0-9a-f]{32}$`)

// Receive implements project.Send.
func (s *Store) Receive(ctx context.Context, t *Receiver, data io.Reader) error {
	input, err := openData(data)
	if err != nil {
		return err
	}
	defer input.Close()
	dir := s.Spool(t.Key(), ContentsDir)
	contents := tar.NewReader(input)
	for {
		header, err := contents.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		name := header.Name
		if !contentName.MatchString(name) {
			return fmt.Errorf("invalid content name %q", name)
		}
		delete(t.spool, name)
		digest, err := spoolFile(ctx, filepath.Join(dir, name), contents) //nolint:gosec // the name has only hexadecimal digits
		if err != nil {
			return err
		}
		t.spool[name] = spooledContent{size: header.Size, digest: digest, current: true}
	}
}

// Reuse implements project.Reuse. It copies the files, because the services still write to them. The spool has the digest of each
// copy, so it does not matter what a file has contained.
func (s *Store) Reuse(ctx context.Context, t *Receiver, data io.Reader) error {
	listed, err := t.readList(data)
	if err != nil {
		return err
	}
	for i := range listed {
		f := &listed[i]
		name := project.ContentName(f.Path)
		if _, spooled := t.spool[name]; spooled || !f.HasContent() {
			continue
		}
		present := openRegular(filepath.Join(t.dir, f.Path), f.Size)
		if present == nil {
			continue
		}
		content := &io.LimitedReader{R: present, N: f.Size}
		digest, err := spoolFile(ctx, s.Spool(t.Key(), ContentsDir, name), content)
		if err := errors.Join(err, present.Close()); err != nil {
			return err
		}
		t.spool[name] = spooledContent{size: f.Size - content.N, digest: digest}
	}
	return nil
}

// openRegular returns nil unless a path names a regular file of a given size.
func openRegular(name string, size int64) *os.File {
	if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() || info.Size() != size {
		return nil
	}
	file, _ := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0) // The plugin then sends the file.
	return file
}

// spoolFile stores some content, and returns its digest.
func spoolFile(ctx context.Context, name string, content io.Reader) (string, error) {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	sparse := &filetree.SparseWriter{File: file}
	digest, err := filetree.Hash(ctx, io.TeeReader(content, sparse))
	if err = errors.Join(err, sparse.Close()); err != nil {
		return "", errors.Join(err, os.Remove(name))
	}
	return digest, nil
}

// Seal implements project.Seal, and returns the digest of the files.
func (s *Store) Seal(t *Receiver, q *project.Request, data io.Reader) (digest string, _ error) {
	if t.Context != "" {
		return s.sealContext(t)
	}
	plan, err := t.readPlan(q, data)
	if err != nil {
		return "", err
	}
	if len(plan.Missing) > 0 {
		return "", t.incompleteError()
	}
	if err := plan.check(&t.Target); err != nil {
		return "", err
	}
	if err := s.tryAttributes(t, plan.entries); err != nil {
		return "", err
	}
	if err := s.writeIndex(s.Spool(t.Key(), sealedIndexFile), plan.entries); err != nil {
		return "", err
	}
	if err := statedir.SyncAll(s.Spool()); err != nil {
		return "", err
	}
	sealed := Sealed{
		Target: q.Target, Revision: q.SecretID.Revision, Digest: plan.digest(),
		State: t.Holding.State, Record: t.record, Replaces: t.replaces,
	}
	return sealed.Digest, s.WriteJSON(s.Spool(t.Key(), sealFile), sealed)
}

func (t *Receiver) incompleteError() error {
	return fmt.Errorf("the guest has not received all files of %s: run the command again", t.Describe())
}

// tryAttributes fails if the guest's file system cannot store the attributes of an entry. In the switch, that would keep the project down.
func (s *Store) tryAttributes(t *Receiver, entries []copiedFile) error {
	var tried []filetree.Attribute
	scratch := s.Spool(t.Key(), scratchDir)
	for i := range entries {
		e := &entries[i]
		if e.Action == keepFile || e.Action == deleteFile || len(e.Attributes) == 0 || slices.Equal(e.Attributes, tried) {
			continue
		}
		if err := errors.Join(os.RemoveAll(scratch), os.Mkdir(scratch, 0o700), filetree.WriteAttributes(scratch, e.Attributes)); err != nil {
			return fmt.Errorf("%q in %s cannot be created, because %w; remove that attribute from your copy", e.Path, t.Describe(), err)
		}
		tried = e.Attributes
	}
	return nil
}

// spoolLifetime is how long an interrupted transfer can be continued.
const spoolLifetime = 7 * 24 * time.Hour

// ForgetSpools deletes the transfers that nobody has continued.
func (s *Store) ForgetSpools() error {
	unlock, err := s.TryLock(LockName, filelock.Exclusive)
	if unlock == nil {
		return err
	}
	defer unlock()
	spools, _ := os.ReadDir(s.Spool()) // The directory may not exist.
	for _, e := range spools {
		info, err := os.Stat(s.Spool(e.Name(), ContentsDir))
		if err != nil {
			info, err = e.Info()
		}
		if err == nil && s.Now().Sub(info.ModTime()) > spoolLifetime {
			err = s.DiscardSpool(e.Name())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DiscardSpool removes the seal first, because it promises that the contents are complete.
func (s *Store) DiscardSpool(key string) error {
	if err := s.Remove(s.Spool(key, sealFile)); err != nil {
		return err
	}
	return s.Remove(s.Spool(key))
}
