// Package filecopy sends the large mounts and the imports of a Compose project to its guest.
//
// [Copy.Plan] asks the guest what it has, and gives each target with changes a new version, which is part of the revision.
// [Copy.Send] then fills the guest's spool. Nothing that runs changes until the guest switches to that revision.
package filecopy

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Ask sends a request to the runner, and fails unless it succeeds. If data is not nil, it writes the bytes that follow the request.
type Ask func(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error)

// User is who runs a deploy. Every message is printable.
type User interface {
	Warn(message string)
	// Report shows a step, and its bytes so far and in total. The total is 0 if it is unknown.
	Report(step string, done, total int64)
	// ConfirmDeletion asks a question, and returns false if nobody can answer it.
	ConfirmDeletion(ctx context.Context, question string) (bool, error)
}

// Copy has the transfers of one deploy. The zero value sends nothing. The caller must close it.
type Copy struct {
	// Project is the project's name in a suggested command.
	Project string
	Sources []*Source
	User    User
	// Filled is true if Send has sent the first files of a target.
	Filled bool
}

// Close closes the open archives.
func (c *Copy) Close() {
	for _, s := range c.Sources {
		s.close()
	}
}

// Pending reports whether Send may have something to send.
func (c *Copy) Pending() bool {
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.changed || !s.planned })
}

// Measure checks that all sources can be read, and returns the bytes that they need in an empty guest. It cannot measure a stream.
func (c *Copy) Measure(ctx context.Context) (size int64, _ error) {
	for _, s := range c.Sources {
		if err := c.load(ctx, s); err != nil {
			return 0, err
		}
		if err := s.checkReadable(func(int) bool { return true }); err != nil {
			return 0, err
		}
		size += s.size()
	}
	return size, nil
}

func (c *Copy) load(ctx context.Context, s *Source) error {
	if s.kind != unread {
		return nil
	}
	if s.Target.Volume != "" {
		c.User.Report("Reading "+s.name(), 0, 0)
	}
	if err := s.load(ctx); err != nil {
		return err
	}
	c.warnOfContents(s)
	return nil
}

// warnOfContents names what would keep a service from finding its data.
func (c *Copy) warnOfContents(s *Source) {
	if s.foreignOwner != "" {
		c.warnf("in the guest, root owns the files of %s whose owner is above %d, such as %q", s.name(), project.MaxOwner, s.foreignOwner)
	}
	if s.wrapper != "" {
		c.warnf("all files of %s are in the directory %q, so %s also gets them in that directory; if the service expects them at the top, "+
			"create the archive with `tar -C DIRECTORY -cf FILE .`", s.name(), s.wrapper, s.Target.Describe())
	}
	if s.Target.Volume != "" && len(s.files) == 1 {
		c.warnf("%s has no files, so %s starts empty", s.name(), s.Target.Describe())
	}
}

func (c *Copy) warnf(format string, args ...any) {
	c.User.Warn(printable.Line(fmt.Sprintf(format, args...)))
}

// Plan finds the sources with changes, and sets the version of each target. It does not read the source of a target that is data.
func (c *Copy) Plan(ctx context.Context, ask Ask) error {
	for _, s := range c.Sources {
		holding, err := c.plan(ctx, ask, s)
		switch {
		case err != nil:
			return err
		case s.changed:
			s.Target.Version = max(s.Target.Version, holding.Version) + 1
		case holding.Version > 0:
			s.Target.Version = holding.Version
		}
	}
	return nil
}

func (c *Copy) plan(ctx context.Context, ask Ask, s *Source) (project.Holding, error) {
	result, err := ask(ctx, project.Request{Operation: project.Survey, Target: s.Target}, nil)
	if err != nil {
		return project.Holding{}, err
	}
	s.planned = true
	switch result.Holding.State {
	case project.TargetLacking:
		err = c.planFirstCopy(ctx, ask, s, result.Holding)
	case project.TargetCopy:
		err = c.planUpdate(ctx, ask, s)
	default:
		err = c.leaveData(s, result.Holding)
	}
	return result.Holding, err
}

// leaveData explains why a source is not sent. It fails if the user has asked for another import.
func (c *Copy) leaveData(s *Source, holding project.Holding) error {
	t := &s.Target
	replace := fmt.Sprintf("to delete its data, run `kubectl infra backup %s`, `kubectl infra compose %[1]s down` and "+
		"`kubectl infra exec %[1]s -- docker volume rm %s`, and then import again", c.Project, printable.ShellQuote(t.Volume))
	switch {
	case t.Volume == "" && holding.Version > 0:
		c.warnf("%s has changed in the guest, so it is kept as data, and your copy is not used", s.name())
	case t.Volume == "":
		c.warnf("%s already has other files in the guest, so it is kept as data, and your copy is not used. To use your copy, "+
			"move the files of that mount out of %s in the guest, and deploy again.", s.name(), path.Join(project.Root, t.Path))
	case holding.Source == s.identity():
		c.warnf("the import into %s has finished earlier, so %s is not read again; %s", t.Describe(), s.name(), replace)
	default:
		return fmt.Errorf("%s already has other data, so %s is not imported: import into a new volume; or %s", t.Describe(), s.name(), replace)
	}
	return nil
}

func (c *Copy) planFirstCopy(ctx context.Context, ask Ask, s *Source, holding project.Holding) error {
	if err := c.load(ctx, s); err != nil {
		return err
	}
	if s.kind == absent || (holding.Version == 0 || holding.Unfinished) && s.size() < s.Target.MinSize/2 {
		return fmt.Errorf("the guest waits for the files of %s, which your copy lacks: deploy from the directory that has them, "+
			"or start without them with --skip-mount %s", s.name(), printable.ShellQuote(s.name()))
	}
	if s.Target.Volume == "" && holding.Unfinished {
		if err := c.planUpdate(ctx, ask, s); err != nil {
			return err
		}
	}
	s.changed = true
	return nil
}

func (c *Copy) planUpdate(ctx context.Context, ask Ask, s *Source) error {
	if err := c.load(ctx, s); err != nil {
		return err
	}
	if s.kind != tree {
		c.warnf("your copy lacks %s, so the guest keeps all its files", s.name())
		return nil
	}
	difference, err := c.compare(ctx, ask, s)
	if err != nil {
		return err
	}
	if difference.Unlisted > 0 {
		lacking := fmt.Sprintf("%d of the files that %s has in the guest, such as %.200q", difference.Unlisted, s.name(), difference.Example)
		if s.deletes, err = c.User.ConfirmDeletion(ctx, "Your copy lacks "+lacking+". Do you want to delete them in the guest?"); err != nil {
			return err
		}
		if !s.deletes {
			c.warnf("your copy lacks %s, and the guest keeps them; to delete them, deploy at a terminal without --yes, and confirm that", lacking)
		}
	}
	s.changed = difference.Changed > 0 || s.deletes
	return nil
}

// compare offers a tree to the guest. It reads only the files that the guest has with the same size and other times.
func (c *Copy) compare(ctx context.Context, ask Ask, s *Source) (*project.Difference, error) {
	q := project.Request{Operation: project.Offer, Target: s.Target, Delete: s.deletes}
	result, err := ask(ctx, q, compressed(s.writeList))
	if err != nil {
		return nil, err
	}
	unsure := result.Difference.Unsure
	if len(unsure) == 0 {
		return &result.Difference, nil
	}
	meter := c.newMeter("Comparing "+s.name(), s, unsure.Has)
	for f := range s.contents(unsure.Has) {
		if f.Digest, err = filetree.HashFile(ctx, s.local(f)); err != nil {
			return nil, s.readError(err)
		}
		meter.add(f.Size)
	}
	if result, err = ask(ctx, q, compressed(s.writeList)); err != nil {
		return nil, err
	}
	return &result.Difference, nil
}
