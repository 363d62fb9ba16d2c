//go:build linux

package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/mounts"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/statedir"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// Replacement is the user's instruction to discard the data of some targets. It lasts from the stop of their services until their
// data is gone. The usual mechanisms then fill the targets.
type Replacement struct {
	// Owner identifies the session, and Revision is the one whose switch discards the data.
	Owner, Revision string
	Targets         []project.Replacement
	// Paused names the services that were stopped.
	Paused []string
	// Fingerprints has what each target was like when they had stopped, by its key.
	Fingerprints map[string]string
	// Backup is the ID of a backup that has that data. Without it, nothing is discarded.
	Backup     string
	BackedUpAt time.Time
	// Begun is true once some data may be gone. Any switch then completes the replacement.
	Begun bool
}

// replacementFile is not part of the data, because a spool is not either.
const replacementFile = "replacement.json"

// replacedDir has a project.Replaced for each target. It is not part of the data, because no restore continues a deploy.
const replacedDir = "replaced"

func (s *Store) replacedFile(key string) string { return s.Local(replacedDir, key) }

// Pending returns the present replacement, or nil.
func (s *Store) Pending() *Replacement {
	r, _ := statedir.ReadJSON[*Replacement](s.Local(replacementFile)) // Without it, nothing is discarded.
	return r
}

// SavePending stores a replacement. The caller holds LockName.
func (s *Store) SavePending(r *Replacement) error { return s.WriteJSON(s.Local(replacementFile), r) }

// ForgetPending ends the present replacement. The caller holds LockName.
func (s *Store) ForgetPending() error { return s.Remove(s.Local(replacementFile)) }

// replaced returns the last replacement of a target, unless it was acknowledged, or another transfer has followed it.
func (s *Store) replaced(d *destination) project.Replaced {
	last, _ := statedir.ReadJSON[project.Replaced](s.replacedFile(d.Key())) // Without it, the user gets a new backup.
	if d.facts.Sent && !d.facts.Unfinished && d.record.Digest != last.Digest {
		return project.Replaced{}
	}
	return last
}

// Acknowledge implements project.Acknowledge.
func (s *Store) Acknowledge() error {
	if !statedir.Exists(s.Local(replacedDir)) {
		return nil
	}
	return s.Remove(s.Local(replacedDir))
}

// checkBackedUp fails if a backup does not enter a part of a target.
func (d *destination) checkBackedUp() error {
	excluded, err := mounts.Read([]string{d.dir})
	for point, kind := range excluded {
		if d.facts.Exists && (project.Within(point, d.dir) || kind == mounts.FUSE && project.Within(d.dir, point)) {
			return fmt.Errorf("%s cannot be replaced, because backups omit the %s mount at %s: unmount it", d.Describe(), kind, point)
		}
	}
	return err
}

// Fingerprint returns a value that changes with every write to a target. It reads no file.
func (s *Store) Fingerprint(ctx context.Context, t project.Target) (string, error) {
	d, err := s.locate(ctx, t)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	err = d.walk(func(f filetree.File) error {
		fmt.Fprintf(sum, "%q %d %d %d\n", f.Path, f.Size, f.ModTime, f.ChangeTime)
		return ctx.Err()
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrChanged
	}
	return hex.EncodeToString(sum.Sum(nil)), cmp.Or(err, d.checkBackedUp())
}

// Verify fails unless each target of a replacement still has the data of its fingerprint, and its new files have arrived.
func (s *Store) Verify(ctx context.Context, r *Replacement) error {
	for i := range r.Targets {
		t := &r.Targets[i].Target
		now, err := s.Fingerprint(ctx, *t)
		sealed := s.seal(t.Key())
		switch {
		case err != nil:
		case now != r.Fingerprints[t.Key()]:
			err = ErrChanged
		case t.Version > 0 && (sealed.Revision != r.Revision || sealed.Digest != r.Targets[i].Digest):
			err = errors.New("another deploy has discarded its upload: run the command again")
		}
		if err != nil {
			return fmt.Errorf("%s was not replaced, because %w", t.Describe(), err)
		}
	}
	return nil
}

// Discard deletes the data of a replacement that has begun. It can be repeated. All targets hold the project back before the first
// one loses a file, because a database and its files belong together. The caller does that for small mounts.
func (s *Store) Discard(ctx context.Context, r *Replacement) error {
	destinations := make([]*destination, len(r.Targets))
	for i := range r.Targets {
		d, err := s.locate(ctx, r.Targets[i].Target)
		if err != nil {
			return err
		}
		destinations[i] = d
		if d.Version == 0 {
			continue
		}
		d.record.Unfinished = true
		if err := s.WriteJSON(s.RecordFile(d.Key()), d.record); err != nil {
			return err
		}
	}
	for i, d := range destinations {
		if err := s.WriteJSON(s.replacedFile(d.Key()), project.Replaced{Digest: r.Targets[i].Digest, Backup: r.Backup}); err != nil {
			return err
		}
		if err := s.empty(d, filetree.Top); err != nil {
			return err
		}
	}
	return statedir.SyncAll(s.State())
}

// empty deletes a path of a target. It keeps the other mounts in it, and the top directory of an import.
func (s *Store) empty(d *destination, name string) error {
	local := filepath.Join(d.dir, name)
	if d.dir == "" || d.IsNested(name) {
		return nil
	}
	leadsToMount := func(nested string) bool { return name == filetree.Top || project.Within(nested, name) }
	stays := name == filetree.Top && d.IsImport() || slices.ContainsFunc(d.Nested, leadsToMount)
	if info, err := os.Lstat(local); !stays || err != nil || !info.IsDir() {
		return s.Remove(local)
	}
	entries, err := os.ReadDir(local)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := s.empty(d, path.Join(name, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
