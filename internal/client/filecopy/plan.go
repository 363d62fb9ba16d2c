// Package filecopy sends the large mounts and the imports of a Compose project to its guest.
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
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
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
	// Filled is true if Send has sent the first files of a target, or files that replace its data.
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
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.changed || s.discards || !s.planned })
}

// Size is an amount of data in bytes.
type Size struct {
	// Disk is what the data occupies in a guest. Apparent includes the holes, as the limit of a backup does.
	Disk, Apparent int64
}

// Measure checks that all sources can be read, and returns their size. It cannot measure a stream.
func (c *Copy) Measure(ctx context.Context) (size Size, _ error) {
	for _, s := range c.Sources {
		if err := c.load(ctx, s); err != nil {
			return Size{}, err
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
	if (s.Target.IsImport() || s.Replace) && len(s.files) == 1 && s.files[0].Mode.IsDir() {
		c.warnf("the source of %s has no files, so it starts empty", s.Target.Describe())
	}
	return nil
}

// warnOfACLs names the selected files whose access control lists the guest does not get.
func (c *Copy) warnOfACLs(s *Source, selected func(position int) bool) {
	var names []string
	for i := range s.files {
		if f := &s.files[i]; f.ACL && (selected(i) || f.Mode.IsDir()) {
			names = append(names, f.Path)
		}
	}
	if len(names) > 0 {
		c.warnf("the guest does not get the ACLs of these paths in %s, so a service that depends on them needs to own the files: %s",
			s.name(), project.Examples(names, len(names)))
	}
}

func (c *Copy) warnf(format string, args ...any) {
	c.User.Warn(printable.Line(fmt.Sprintf(format, args...)))
}

// Plan finds the sources with changes, and sets the version of each target. It does not read a mount that is data.
func (c *Copy) Plan(ctx context.Context, ask Ask) error {
	for _, s := range c.Sources {
		holding, err := c.plan(ctx, ask, s)
		switch {
		case err != nil:
			return err
		case s.isSmall():
		case s.changed:
			s.Target.Version = max(s.Target.Version, holding.Version) + 1
		case holding.Version > 0:
			s.Target.Version = holding.Version
		}
	}
	return nil
}

func (s *Source) survey(ctx context.Context, ask Ask) (project.Holding, error) {
	result, err := ask(ctx, project.Request{Operation: project.Survey, Target: s.Target, Replace: s.Replace}, nil)
	if err != nil {
		return project.Holding{}, err
	}
	return result.Holding, nil
}

func (c *Copy) plan(ctx context.Context, ask Ask, s *Source) (project.Holding, error) {
	holding, err := s.survey(ctx, ask)
	if err != nil {
		return holding, err
	}
	err = c.decide(ctx, ask, s, &holding)
	return holding, err
}

// decide chooses what to do with a source, given what the guest has.
func (c *Copy) decide(ctx context.Context, ask Ask, s *Source, holding *project.Holding) error {
	s.planned, s.changed, s.discards = true, false, false
	switch {
	case s.Replace:
		return c.planReplacement(ctx, s, holding)
	case holding.State == project.TargetLacking:
		return c.planFirstCopy(ctx, ask, s, holding)
	case s.Target.IsImport():
		return c.skipSameImport(ctx, s, holding)
	case holding.State == project.TargetCopy:
		return c.planUpdate(ctx, ask, s)
	}
	cause := "already has other files in the guest"
	if holding.Changed != "" && holding.Changed != filetree.Top {
		cause = fmt.Sprintf("has changed in the guest, for example in %.200q", holding.Changed)
	} else if holding.Version > 0 {
		cause = "has changed in the guest"
	}
	c.warnf("%s %s, so it is kept as data, and your copy is not used. To discard that data, deploy with %s", s.name(), cause, s.replaceFlag())
	return nil
}

// skipSameImport fails unless the guest's data has come from the same files.
func (c *Copy) skipSameImport(ctx context.Context, s *Source, holding *project.Holding) error {
	cause := "no import has brought it"
	if holding.Digest != "" {
		same, err := c.hasDigest(ctx, s, holding.Digest)
		if err != nil {
			return err
		}
		if same {
			c.warnf("the import of the same files into %s has finished earlier, so it is skipped", s.Target.Describe())
			return nil
		}
		cause = "its import had other files"
	} else if holding.Version > 0 {
		cause = "an earlier release has imported it, and has not recorded from which files"
	}
	return fmt.Errorf("%s %w (%s), so %s is not imported. To keep that data, remove --import. To replace it, add %s, which takes a backup, and discards %s",
		s.Target.Describe(), ErrHasData, cause, printable.Line(s.name()), s.replaceFlag(), describeContents(holding.Contents))
}

// hasDigest reads all of a source.
func (c *Copy) hasDigest(ctx context.Context, s *Source, wanted string) (bool, error) {
	if err := c.load(ctx, s); err != nil {
		return false, err
	}
	digest, err := s.hash(ctx, c.newMeter("Comparing "+s.name(), s, everyFile))
	if err != nil {
		return false, err
	}
	s.digest = digest
	return digest == wanted, nil
}

func (c *Copy) planFirstCopy(ctx context.Context, ask Ask, s *Source, holding *project.Holding) error {
	if err := c.load(ctx, s); err != nil {
		return err
	}
	if err := c.checkComplete(ctx, s, holding); err != nil {
		return err
	}
	if !s.Target.IsImport() && holding.Unfinished {
		if err := c.planUpdate(ctx, ask, s); err != nil {
			return err
		}
	}
	s.changed = true
	return nil
}

// checkComplete keeps a fresh checkout from finishing the upload that another one has begun.
func (c *Copy) checkComplete(ctx context.Context, s *Source, holding *project.Holding) error {
	remedy := "start without them with --skip-mount " + printable.ShellQuote(s.name())
	if s.kind != absent {
		shrunk := (holding.Version == 0 || holding.Unfinished) && s.apparentSize() < s.Target.MinSize/2
		if !shrunk {
			return nil
		}
		agrees, err := c.agrees(ctx, fmt.Sprintf("Your copy of %s had at least %s when its upload began, and now has %s. Do you want to start with these files?",
			s.name(), units.FormatSize(s.Target.MinSize), units.FormatSize(s.apparentSize())))
		if err != nil || agrees {
			return err
		}
		remedy = "start with your present copy with " + s.replaceFlag()
	}
	return fmt.Errorf("the guest waits for the files of %s, which your copy lacks: deploy from the directory that has them, or %s", s.name(), remedy)
}

// agrees returns false if nobody can answer.
func (c *Copy) agrees(ctx context.Context, question string) (bool, error) {
	if !c.User.CanAsk() {
		return false, nil
	}
	return c.User.Agrees(ctx, printable.Line(question))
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
		if s.deletes, err = c.agrees(ctx, "Your copy lacks "+lacking+". Do you want to delete them in the guest?"); err != nil {
			return err
		}
		if !s.deletes {
			c.warnf("your copy lacks %s, and the guest keeps them; to delete them, deploy at a terminal without --yes, and confirm that", lacking)
		}
	}
	if difference.OtherOwners {
		c.warnf("the guest keeps its own owners in %s; to use those of your copy, deploy with %s", s.name(), s.replaceFlag())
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
	if err := s.hashFiles(ctx, unsure.Has, c.newMeter("Comparing "+s.name(), s, unsure.Has)); err != nil {
		return nil, err
	}
	if result, err = ask(ctx, q, compressed(s.writeList)); err != nil {
		return nil, err
	}
	return &result.Difference, nil
}
