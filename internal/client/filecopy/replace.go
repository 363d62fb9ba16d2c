package filecopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// repetition says whether a command repeats the replacement in Copy.Earlier. It does only if it has the same sources for the same
// targets. Any other command is a new replacement of everything that it names.
type repetition int

const (
	isNew repetition = iota
	// mayRepeat means that only the upload of a stream can tell. Until then, the command acts as a new replacement.
	mayRepeat
	repeats
)

// replaceFlag returns the flag that replaces the data of the source's target.
func (s *Source) replaceFlag() string {
	return "--replace-data " + printable.ShellQuote(s.Target.Name())
}

func describeContents(c project.Contents) string {
	text := fmt.Sprintf("its %d file(s) with %s", c.Files, units.FormatSize(c.Bytes))
	if !c.ModifiedAt.IsZero() {
		text += ", last modified at " + c.ModifiedAt.UTC().Format(time.RFC3339)
	}
	return text
}

// named returns the sources whose targets the user has named.
func (c *Copy) named() []*Source {
	return slices.DeleteFunc(slices.Clone(c.Sources), func(s *Source) bool { return !s.Replace })
}

// compareWithEarlier sets c.repetition. It reads the named sources only while they may be the same, except for the small mounts,
// whose digests the guest does not compute.
func (c *Copy) compareWithEarlier(ctx context.Context) error {
	named := c.named()
	differs := func(s *Source) bool {
		earlier := c.Earlier.Digests[s.Target.Key()]
		return earlier == "" || !s.isSmall() && s.holding.State != project.TargetLacking && s.holding.Digest != earlier
	}
	c.repetition = repeats
	if len(named) == 0 || len(named) != len(c.Earlier.Digests) || slices.ContainsFunc(named, differs) {
		c.repetition = isNew
	}
	for _, s := range named {
		switch err := c.load(ctx, s); {
		case err != nil:
			return err
		case s.kind == archiveStream:
			c.repetition = min(c.repetition, mayRepeat)
		case c.repetition != isNew || s.isSmall():
			same, err := c.hasDigest(ctx, s, c.Earlier.Digests[s.Target.Key()])
			if err != nil {
				return err
			} else if !same {
				c.repetition = isNew
			}
		}
	}
	if c.repetition == repeats {
		c.warnOfRepetition()
	}
	return nil
}

func (c *Copy) warnOfRepetition() {
	c.warnf("an interrupted deploy has already replaced the data with the same files, so this one only finishes it, and keeps all later writes")
}

// planReplacement decides what to do with a source that the user has named.
func (c *Copy) planReplacement(ctx context.Context, s *Source) (action, error) {
	switch {
	case s.holding.State == project.TargetLacking && !s.isSmall(): // An interrupted replacement may have discarded the data.
		s.deletes = true
		return fill, nil
	case c.repetition == repeats:
		return skip, nil
	}
	consequence := fmt.Sprintf("stops the services that use %s, takes a backup, and discards %s", s.Target.Describe(), describeContents(s.holding.Contents))
	if !c.User.CanAsk() {
		c.warnf("this deploy %s", consequence)
		return replace, nil
	}
	agrees, err := c.agrees(ctx, "This deploy "+consequence+". Do you want to continue?")
	if err == nil && !agrees {
		err = errors.New("canceled: the project keeps its data")
	}
	return replace, err
}

// settleRepetition discards the uploads that would replace data, if they have shown that the command is a repetition.
func (c *Copy) settleRepetition(ctx context.Context, ask Ask) error {
	if c.repetition != mayRepeat || !c.Earlier.Is(c.namedTargets()) {
		return nil
	}
	c.repetition = repeats
	c.warnOfRepetition()
	for _, s := range c.named() {
		if s.action != replace {
			continue
		}
		if s.sends() {
			if err := s.begin(ctx, ask, true); err != nil {
				return err
			}
		}
		s.action = skip
	}
	return nil
}

func (c *Copy) namedTargets() (list []project.Replacement) {
	for _, s := range c.named() {
		list = append(list, project.Replacement{Target: s.Target, Digest: s.digest, Empty: s.action != replace})
	}
	return list
}

// Replacements returns the targets of the deploy's replacement, unless it only repeats one. Their digests are complete after Send.
func (c *Copy) Replacements() []project.Replacement {
	if c.repetition == repeats {
		return nil
	}
	return c.namedTargets()
}

// Replaces reports whether the user has named a mount, whose path is below project.Root.
func (c *Copy) Replaces(mount string) bool {
	return slices.ContainsFunc(c.named(), func(s *Source) bool { return s.Target.Path == mount })
}

// LinksOutward reports whether the data to discard has a link to files elsewhere, which a backup may lack.
func (c *Copy) LinksOutward() bool {
	return slices.ContainsFunc(c.named(), func(s *Source) bool { return s.action == replace && s.holding.Contents.OutwardLink != "" })
}

// HasInstructions reports whether the user has named an import or a replacement, without which a deploy must not succeed.
func (c *Copy) HasInstructions() bool {
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.Replace || s.Target.IsImport() })
}

// Verify fails unless the guest has received each import, and the last replacement is the one that the user has named.
func (c *Copy) Verify(ctx context.Context, ask Ask, last project.Replaced) (failures error) {
	replaced := last.Is(c.namedTargets())
	for _, s := range c.Sources {
		if !s.Replace && !s.Target.IsImport() {
			continue
		}
		if err := s.survey(ctx, ask); err != nil {
			return fmt.Errorf("the guest cannot confirm that %s has its new files, so run the command again: %s", s.Target.Describe(), err.Error())
		}
		arrived := !s.holding.Unfinished && (s.isSmall() || s.holding.Digest == s.digest)
		if !arrived || s.Replace && !replaced {
			failures = errors.Join(failures, fmt.Errorf("%s has not received its new files: run the command again", s.Target.Describe()))
		}
	}
	return failures
}
