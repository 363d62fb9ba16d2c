// Package filecopy sends the large mounts, the imports and the build contexts of a Compose project to its guest.
//
// [Copy.Plan] asks the guest what it has, and gives each target with changes a new version, which is part of the revision.
// [Copy.Send] then fills the guest's spool. Nothing that runs changes until the guest switches to that revision.
// [Copy.Verify] finally checks that each import has arrived. No data is replaced unless its source has [Source.Replace].
package filecopy

import (
	"context"
	"fmt"
	"io"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Ask sends a request to the runner, and fails unless it succeeds. If data is not nil, it writes the bytes that follow the request.
type Ask func(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error)

// User is who runs a deploy. Every message is printable.
type User interface {
	Warn(message string)
	// Report shows a step, and its bytes so far and in total. The total is 0 if it is unknown.
	Report(step string, done, total int64)
	// CanAsk reports whether somebody can answer a question. Agrees asks one.
	CanAsk() bool
	Agrees(ctx context.Context, question string) (bool, error)
}

// Copy has the transfers of one deploy. The zero value sends nothing. The caller must close it.
type Copy struct {
	Sources []*Source
	User    User
	// MayDelete decides whether a large mount loses the files that the user's copy lacks. No such file is one that the guest has written.
	MayDelete func(context.Context, project.Deletion) (bool, error)
	// Required lists volumes without a source that must already have data. Plan removes those that do.
	Required []project.Target
	// Earlier is the replacement that no command has concluded. The caller sets it before Plan or Send.
	Earlier project.Replaced

	repetition repetition
}

// Close closes the open archives.
func (c *Copy) Close() {
	for _, s := range c.Sources {
		s.close()
	}
}

// Pending reports whether Send may have something to send.
func (c *Copy) Pending() bool {
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.action != skip })
}

// Arriving returns the keys of the targets that Send may have something to send to.
func (c *Copy) Arriving() (keys []string) {
	for _, s := range c.Sources {
		if s.action != skip {
			keys = append(keys, s.Target.Key())
		}
	}
	return keys
}

// Deletions returns the files that the large mounts lose.
func (c *Copy) Deletions() (list []project.Deletion) {
	for _, s := range c.Sources {
		if s.action == update && s.deletes {
			list = append(list, s.lacking)
		}
	}
	return list
}

// Fills reports whether the deploy sends the first files of a target, or files that replace its data.
func (c *Copy) Fills() bool { return slices.ContainsFunc(c.Sources, (*Source).fills) }

// SetVersions returns a copy of some targets, with the versions that Plan has chosen.
func (c *Copy) SetVersions(targets []project.Target) []project.Target {
	targets = slices.Clone(targets)
	for _, s := range c.Sources {
		if i := slices.IndexFunc(targets, func(t project.Target) bool { return t.Key() == s.Target.Key() }); i >= 0 {
			targets[i].Version = s.Target.Version
		}
	}
	return targets
}

// Size is an amount of data in bytes.
type Size struct {
	// Disk is what the data occupies in a guest. Apparent includes the holes, as the limit of a backup does.
	Disk, Apparent int64
}

// Measure checks that the new data can be read, and returns its size. In a new project, that is all sources. It measures a stream only
// in a dry run, because it can be read only once.
func (c *Copy) Measure(ctx context.Context, newProject, dryRun bool) (size Size, _ error) {
	for _, s := range c.Sources {
		if !newProject && !s.fills() && (s.action != undecided || !s.Target.IsImport()) {
			continue
		}
		if err := c.load(ctx, s); err != nil {
			return Size{}, err
		}
		if dryRun && s.kind == archiveStream {
			if err := s.scanArchive(ctx); err != nil {
				return Size{}, err
			}
			if err := c.examine(ctx, s); err != nil {
				return Size{}, err
			}
		}
		if err := s.checkReadable(everyFile); err != nil {
			return Size{}, err
		}
		size.Disk += s.size()
		size.Apparent += s.apparentSize()
	}
	return size, nil
}

func (c *Copy) load(ctx context.Context, s *Source) error {
	if s.kind != unread {
		return nil
	}
	if s.Target.IsImport() {
		c.User.Report("Reading "+s.name(), 0, 0)
	}
	if err := s.load(ctx); err != nil {
		return err
	}
	return c.examine(ctx, s)
}

// examine deals with what would keep a service from finding its data.
func (c *Copy) examine(ctx context.Context, s *Source) error {
	if err := c.unwrap(ctx, s); err != nil {
		return err
	}
	if s.foreignOwner != "" {
		c.warnf("in the guest, root owns the files of %s whose owner is above %d, such as %q", s.name(), project.MaxOwner, s.foreignOwner)
	}
	if s.appleDoubles > 0 {
		c.warnf("the import leaves out %d entries of %s whose names begin with ._, because the tar of macOS has added them", s.appleDoubles, s.name())
	}
	if (s.Target.IsImport() || s.Replace) && len(s.files) == 1 && s.files[0].Mode.IsDir() {
		c.warnf("the source of %s has no files, so it starts empty", s.Target.Describe())
	}
	return nil
}

func (c *Copy) warnf(format string, args ...any) {
	c.User.Warn(printable.Line(fmt.Sprintf(format, args...)))
}

// agrees returns false if nobody can answer.
func (c *Copy) agrees(ctx context.Context, question string) (bool, error) {
	if !c.User.CanAsk() {
		return false, nil
	}
	return c.User.Agrees(ctx, printable.Line(question))
}
