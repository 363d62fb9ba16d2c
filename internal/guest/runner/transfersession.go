//go:build linux

package runner

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/klauspost/compress/zstd"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// transferOwnerFile names the session that has begun a transfer last. An earlier one may wait for a laptop that has lost its connection.
const transferOwnerFile = "transfer.owner"

var errOvertaken = errors.New("another deploy has begun to send the project's data")

// transfer is the state of a target in a session.
type transfer struct {
	*destination
	// spool has the contents by project.ContentName. It is nil before Begin.
	spool map[string]spooledContent
}

// sealedTransfer describes a transfer that is complete, and waits for the switch to its revision.
type sealedTransfer struct {
	Target           project.Target
	Revision, Source string
	// The transfer applies only to a target that still has this state and this record.
	State  project.TargetState
	Record transferRecord
}

// These names are in the spool of a target.
const sealFile, sealedIndexFile, contentsDir = "seal.json", "index", "contents"

// spool returns a path in the directory that keeps the transfers apart from the data. Its first element is a target's key.
func (f files) spool(elements ...string) string {
	return f.local("transfers", filepath.Join(elements...))
}

// handleTransfer answers the operations on a target.
func (s *session) handleTransfer(ctx context.Context, q *project.Request) (result project.Result, err error) {
	t := s.transfers[q.Target.Key()]
	switch {
	case q.Operation == project.Survey:
		result.Holding, err = s.surveyTarget(ctx, q.Target)
	case q.Operation == project.Begin:
		result.Holding, err = s.beginTransfer(ctx, q)
	case t == nil || t.state == project.TargetData || t.spool == nil && q.Operation != project.Offer:
		err = fmt.Errorf("the operation %s is out of order", q.Operation)
	case q.Operation == project.Offer:
		result.Difference, err = s.offer(ctx, t, q)
	case q.Operation == project.Send:
		err = s.asOwner(ctx, func(ctx context.Context) error { return s.receiveGuarded(ctx, t, q) })
	default:
		err = s.asOwner(ctx, func(ctx context.Context) error { return s.seal(ctx, t, q) })
	}
	return result, err
}

func (s *session) surveyTarget(ctx context.Context, target project.Target) (project.Holding, error) {
	if target.Volume != "" {
		if err := s.awaitDocker(ctx); err != nil {
			return project.Holding{}, err
		}
	}
	d, err := s.inspectTarget(ctx, target)
	if err == nil && d.record.Unfinished { // Its files may still lack their attributes.
		err = d.indexPresentFiles(ctx, adjustFile)
	}
	if err != nil {
		return project.Holding{}, err
	}
	if s.transfers == nil {
		s.transfers = map[string]*transfer{}
	}
	s.transfers[target.Key()] = &transfer{destination: d}
	return project.Holding{State: d.state, Version: d.record.Version, Source: d.record.Source, Unfinished: d.record.Unfinished}, nil
}

// asOwner runs a step that changes the spool. It ends the step when another session begins a transfer.
func (s *session) asOwner(ctx context.Context, step func(context.Context) error) error {
	unlock, err := s.lock(ctx, transferLock, filelock.Exclusive)
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.checkOwner(); err != nil {
		return err
	}
	return supervise(ctx, step, s.checkOwner)
}

// checkOwner fails if the session has begun a transfer that it can no longer finish.
func (s *session) checkOwner() error {
	switch {
	case s.fenced():
		return errFenced
	case s.owner != "" && text(s.run(transferOwnerFile)) != s.owner:
		return errOvertaken
	}
	return nil
}

func (s *session) beginTransfer(ctx context.Context, q *project.Request) (holding project.Holding, _ error) {
	if s.owner == "" {
		s.owner = rand.Text()
		if err := s.write(s.run(transferOwnerFile), []byte(s.owner)); err != nil {
			return holding, err
		}
	}
	err := s.asOwner(ctx, func(ctx context.Context) (err error) {
		if holding, err = s.surveyTarget(ctx, q.Target); err != nil || holding.State == project.TargetData {
			return err
		}
		return s.openSpool(ctx, s.transfers[q.Target.Key()], q.Restart)
	})
	return holding, err
}

// openSpool reads what earlier sessions have received. It trusts no record of that, because the guest may have lost power.
func (f files) openSpool(ctx context.Context, t *transfer, restart bool) error {
	dir := f.spool(t.Key(), contentsDir)
	if err := f.writeJSON(f.spool(t.Key(), sealFile), sealedTransfer{}); err != nil {
		return err
	}
	if restart {
		if err := f.remove(dir); err != nil {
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
func (s *session) openData(ctx context.Context) (*zstd.Decoder, error) {
	return zstd.NewReader(s.data(ctx), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false))
}

// readPlan compares the list that follows a request with its target.
func (s *session) readPlan(ctx context.Context, t *transfer, q *project.Request) (*transferPlan, error) {
	input, err := s.openData(ctx)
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
	// The index of a volume has only the files of an unfinished import.
	return planTransfer(t.index, listed, t.spool, q.Delete || t.Volume != ""), nil
}

func (s *session) offer(ctx context.Context, t *transfer, q *project.Request) (project.Difference, error) {
	plan, err := s.readPlan(ctx, t, q)
	if err != nil {
		return project.Difference{}, err
	}
	if t.state == project.TargetCopy && t.learnSourceTimes(plan) {
		s.refreshIndex(t.destination)
	}
	return plan.Difference, nil
}

// learnSourceTimes records the times that another checkout has for the same contents, and reports whether there are any.
func (d *destination) learnSourceTimes(plan *transferPlan) (learned bool) {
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

// receiveGuarded ends a transfer before it has filled the disk of the guest or of its host.
func (s *session) receiveGuarded(ctx context.Context, t *transfer, q *project.Request) error {
	if err := s.makeRoom(ctx, q.Room); err != nil {
		free, total := s.space()
		return fmt.Errorf("%s does not fit, because %w, such as %dGi", t.Describe(), err, (total-free+q.Room)*5/4>>30+1)
	}
	checkSpace := func() error {
		if !s.fits(0) {
			return errNoSpace
		}
		return nil
	}
	err := s.spareHost(ctx, q.HostFree, func(ctx context.Context) error {
		return supervise(ctx, func(ctx context.Context) error { return s.receiveContents(ctx, t) }, checkSpace)
	})
	if errors.Is(err, errNoSpace) || diskFull(err) { // The services need the space, and a larger guest does not get the spool.
		return errors.Join(errNoSpace, s.remove(s.spool(t.Key(), contentsDir)))
	}
	return err
}

var contentName = regexp.MustCompile(`^[0-9a-f]{32}$`)

func (s *session) receiveContents(ctx context.Context, t *transfer) error {
	input, err := s.openData(ctx)
	if err != nil {
		return err
	}
	defer input.Close()
	dir := s.spool(t.Key(), contentsDir)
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

// spoolFile stores some content, and returns its digest.
func spoolFile(ctx context.Context, name string, content io.Reader) (string, error) {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	digest, err := filetree.Hash(ctx, io.TeeReader(content, file))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(name))
	}
	return digest, nil
}

func (s *session) seal(ctx context.Context, t *transfer, q *project.Request) error {
	plan, err := s.readPlan(ctx, t, q)
	if err != nil {
		return err
	}
	if len(plan.Missing) > 0 {
		return fmt.Errorf("the guest has not received all files of %s: run the command again", t.Describe())
	}
	if err := plan.check(&t.Target); err != nil {
		return err
	}
	if err := s.writeIndex(s.spool(t.Key(), sealedIndexFile), plan.entries); err != nil {
		return err
	}
	if err := syncAll(s.spool()); err != nil {
		return err
	}
	delete(s.transfers, t.Key())
	sealed := sealedTransfer{Target: q.Target, Revision: q.SecretID.Revision, Source: q.Source, State: t.state, Record: t.record}
	return s.writeJSON(s.spool(t.Key(), sealFile), sealed)
}

// spoolLifetime is how long an interrupted transfer can be continued.
const spoolLifetime = 7 * 24 * time.Hour

// forgetSpools deletes the transfers that nobody has continued.
func (r *Runner) forgetSpools() error {
	unlock, err := r.tryLock(transferLock, filelock.Exclusive)
	if unlock == nil {
		return err
	}
	defer unlock()
	spools, _ := os.ReadDir(r.spool()) // The directory may not exist.
	for _, e := range spools {
		info, err := os.Stat(r.spool(e.Name(), contentsDir))
		if err != nil {
			info, err = e.Info()
		}
		if err == nil && r.now().Sub(info.ModTime()) > spoolLifetime {
			err = r.discardSpool(e.Name())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// discardSpool removes the seal first, because it promises that the contents are complete.
func (f files) discardSpool(key string) error {
	if err := f.remove(f.spool(key, sealFile)); err != nil {
		return err
	}
	return f.remove(f.spool(key))
}
