package filecopy

import (
	"context"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// action is what a deploy does with the target of a source.
type action int

const (
	undecided action = iota
	// skip leaves the target as it is.
	skip
	// fill sends the files of a target that lacks them.
	fill
	// update sends the changes of a large mount.
	update
	// replace has the guest back up the target's files and delete them, and then fills it.
	replace
)

// sends reports whether the source has a transfer. The Secret carries the files of a small mount.
func (s *Source) sends() bool { return s.action != undecided && s.action != skip && !s.isSmall() }

func (s *Source) fills() bool { return s.action == fill || s.action == replace }

// Plan finds the sources with changes, and sets the version of each target. It does not read a mount that is data.
func (c *Copy) Plan(ctx context.Context, ask Ask) error {
	if err := c.findRequired(ctx, ask); err != nil {
		return err
	}
	if err := c.decideAll(ctx, ask); err != nil {
		return err
	}
	for _, s := range c.Sources {
		switch {
		case s.isSmall():
		case s.sends() && (s.action != replace || c.repetition == isNew): // A repetition must not announce files that it then omits.
			s.Target.Version = max(s.Target.Version, s.holding.Version) + 1
		case s.holding.Version > 0:
			s.Target.Version = s.holding.Version
		}
	}
	return nil
}

// findRequired keeps those of the required volumes that have no files, and have never received an import.
func (c *Copy) findRequired(ctx context.Context, ask Ask) error {
	var lacking []project.Target
	for _, t := range c.Required {
		s := &Source{Target: t}
		if err := s.survey(ctx, ask); err != nil {
			return err
		}
		if s.holding.State == project.TargetLacking && s.holding.Version == 0 {
			lacking = append(lacking, t)
		}
	}
	c.Required = lacking
	return nil
}

func (s *Source) survey(ctx context.Context, ask Ask) error {
	return s.askForHolding(ctx, ask, project.Request{Operation: project.Survey})
}

func (s *Source) begin(ctx context.Context, ask Ask, restart bool) error {
	return s.askForHolding(ctx, ask, project.Request{Operation: project.Begin, Restart: restart})
}

func (s *Source) askForHolding(ctx context.Context, ask Ask, q project.Request) error {
	q.Target, q.Replace = s.Target, s.Replace
	result, err := ask(ctx, q, nil)
	if err == nil {
		s.holding = result.Holding
	}
	return err
}

func (c *Copy) decideAll(ctx context.Context, ask Ask) (err error) {
	for _, s := range c.Sources {
		if err := s.survey(ctx, ask); err != nil {
			return err
		}
	}
	if err := c.compareWithEarlier(ctx); err != nil {
		return err
	}
	for _, s := range c.Sources {
		if s.action, err = c.decide(ctx, ask, s); err != nil {
			return err
		}
	}
	return nil
}

// decide chooses what to do with a source, given what the guest has.
func (c *Copy) decide(ctx context.Context, ask Ask, s *Source) (action, error) {
	holding := &s.holding
	switch {
	case s.Replace:
		return c.planReplacement(ctx, s)
	case holding.State == project.TargetLacking:
		return fill, c.planFirstCopy(ctx, ask, s)
	case s.Target.IsImport():
		return skip, c.skipSameImport(ctx, s, holding)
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
	return skip, nil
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

func (c *Copy) planFirstCopy(ctx context.Context, ask Ask, s *Source) error {
	if err := c.load(ctx, s); err != nil {
		return err
	}
	err := c.checkComplete(ctx, s, &s.holding)
	if err == nil && !s.Target.IsImport() && s.holding.Unfinished {
		_, err = c.planUpdate(ctx, ask, s)
	}
	return err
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

func (c *Copy) planUpdate(ctx context.Context, ask Ask, s *Source) (action, error) {
	if err := c.load(ctx, s); err != nil {
		return undecided, err
	}
	if s.kind != tree {
		c.warnf("your copy lacks %s, so the guest keeps all its files", s.name())
		return skip, nil
	}
	difference, err := c.compare(ctx, ask, s)
	if err != nil {
		return undecided, err
	}
	if s.lacking = difference.Lacking; s.lacking.Count > 0 {
		s.lacking.Mount = s.Target.Path // A guest can send anything.
		if s.deletes, err = c.MayDelete(ctx, s.lacking); err != nil {
			return undecided, err
		}
	}
	if difference.OtherOwners {
		c.warnf("the guest keeps its own owners in %s; to use those of your copy, deploy with %s", s.name(), s.replaceFlag())
	}
	if difference.Changed == 0 && !s.deletes {
		return skip, nil
	}
	return update, nil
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
