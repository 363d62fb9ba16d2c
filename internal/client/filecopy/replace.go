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
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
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

// planReplacement decides what to do with a source that the user has named.
func (c *Copy) planReplacement(ctx context.Context, s *Source, holding *project.Holding) error {
	if err := c.load(ctx, s); err != nil {
		return err
	}
	if holding.State == project.TargetLacking && !s.isSmall() { // An interrupted replacement may have discarded the data.
		s.changed, s.deletes = true, true
		return nil
	}
	// A stream is compared after its upload. The guest does not hash a small mount.
	if s.isSmall() || holding.Replaced.Digest != "" && s.kind != archiveStream {
		same, err := c.hasDigest(ctx, s, holding.Replaced.Digest)
		if err != nil {
			return err
		}
		if same {
			c.warnOfFinishedReplacement(s)
			return nil
		}
	}
	s.changed, s.discards = !s.isSmall(), true
	consequence := fmt.Sprintf("stops the services that use %s, takes a backup, and discards %s", s.Target.Describe(), describeContents(holding.Contents))
	if !c.User.CanAsk() {
		c.warnf("this deploy %s", consequence)
		return nil
	}
	agrees, err := c.agrees(ctx, "This deploy "+consequence+". Do you want to continue?")
	if err == nil && !agrees {
		err = errors.New("canceled: the project keeps its data")
	}
	return err
}

func (c *Copy) warnOfFinishedReplacement(s *Source) {
	c.warnf("an interrupted deploy has already replaced the data of %s with the same files, so this one only finishes it", s.Target.Describe())
}

// Replacements returns the targets whose data the deploy discards. Their digests are complete after Send.
func (c *Copy) Replacements() (list []project.Replacement) {
	for _, s := range c.Sources {
		if s.discards {
			list = append(list, project.Replacement{Target: s.Target, Digest: s.digest})
		}
	}
	return list
}

// HasInstructions reports whether the user has named an import or a replacement, without which a deploy must not succeed.
func (c *Copy) HasInstructions() bool {
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.Replace || s.Target.IsImport() })
}

// Verify fails unless the guest has received each import and each replacement. It also learns their Backups.
func (c *Copy) Verify(ctx context.Context, ask Ask) (failures error) {
	for _, s := range c.Sources {
		if !s.Replace && !s.Target.IsImport() {
			continue
		}
		holding, err := s.survey(ctx, ask)
		if err != nil {
			return fmt.Errorf("the guest cannot confirm that %s has its new files, so run the command again: %w", s.Target.Describe(), err)
		}
		replaced := s.Replace && holding.Replaced.Digest == s.digest
		if replaced && v1alpha1.IsBackupID(holding.Replaced.Backup) {
			s.backup = holding.Replaced.Backup
		}
		arrived := !holding.Unfinished && (s.isSmall() || holding.Digest == s.digest)
		if !arrived || s.discards && !replaced {
			failures = errors.Join(failures, fmt.Errorf("%s has not received its new files: run the command again", s.Target.Describe()))
		}
	}
	return failures
}

// Backups returns the IDs of the backups that have the replaced data. There are several only after an interrupted deploy.
func (c *Copy) Backups() (ids []string) {
	for _, s := range c.Sources {
		if s.backup != "" && !slices.Contains(ids, s.backup) {
			ids = append(ids, s.backup)
		}
	}
	return ids
}

// Replaces reports whether the user has named data to replace.
func (c *Copy) Replaces() bool {
	return slices.ContainsFunc(c.Sources, func(s *Source) bool { return s.Replace })
}
