package checkout

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Review returns an error if the update of a plan must not happen.
func (c *Checkout) Review(ctx context.Context, plan *project.Plan) error {
	isDue := c.onceForEachMount()
	for _, changes := range plan.Unapplied {
		if isDue(changes.Mount) {
			if err := c.checkApplied(ctx, changes); err != nil {
				return err
			}
		}
	}
	if err := c.checkDeletions(ctx, plan.Deletions); err != nil {
		return err
	}
	return c.checkStranded(ctx, plan.Stranded)
}

// ReviewSecrets is like Review if no guest has a plan. A new guest restores the files of the deployed revision.
func (c *Checkout) ReviewSecrets(ctx context.Context, wanted *compose.Bundle) error {
	if c.Deployed == nil || c.Project == nil || c.IsCopy {
		return nil
	}
	if err := c.checkDeletions(ctx, wanted.Deletions(c.Deployed)); err != nil {
		return err
	}
	return c.checkStranded(ctx, c.Project.DisplacedVolumes(wanted.Transfers.Targets))
}

// onceForEachMount returns a function that selects the mounts of the user's files, unless they are replaced. A guest that repeats a
// mount must not make Git run again.
func (c *Checkout) onceForEachMount() func(mount string) bool {
	seen := map[string]bool{}
	return func(mount string) bool {
		isDue := c.Project != nil && !seen[mount] && !c.Files.Replaces(mount)
		seen[mount] = true
		return isDue
	}
}

// checkApplied refuses an edit of a mount that is data in the guest. A fresh checkout lacks the files that Git ignores, which is no edit.
func (c *Checkout) checkApplied(ctx context.Context, changes project.Unapplied) error {
	change := fmt.Sprintf("your change of %.200q", changes.Edited)
	if changes.Edited == "" {
		if ignored, err := c.Project.Ignored(ctx, changes.Deletion); err == nil && len(ignored.Names) == len(changes.Names) {
			return nil
		}
		change = "your deletion of " + project.Examples(changes.Names, changes.Count)
	}
	name := printable.Message(project.MountName(changes.Mount))
	return fmt.Errorf("%s would not be deployed, because %s has changed in the guest, and is kept as data. To keep that data, add --skip-mount %s, "+
		"with which this and later deploys leave that mount alone. To discard it, add --replace-data %[3]s", change, name, printable.ShellQuote(name))
}

// checkDeletions asks before a small mount loses files that a fresh checkout lacks only because Git ignores them.
func (c *Checkout) checkDeletions(ctx context.Context, deletions []project.Deletion) error {
	isDue := c.onceForEachMount()
	for _, d := range deletions {
		if !isDue(d.Mount) {
			continue
		}
		lacking := printable.Excerpt(c.describeProtected(ctx, d), maxText)
		if lacking == "" {
			continue
		}
		if c.Files.User.CanAsk() {
			if agrees, err := c.Files.User.Agrees(ctx, "Your copy lacks "+lacking+". Do you want to delete them in the guest?"); err != nil {
				return err
			} else if agrees {
				continue
			}
		}
		return fmt.Errorf("your copy lacks %s. Copy them into your checkout, or add --skip-mount %s, with which this and later deploys leave that mount alone. "+
			"To delete them, add --replace-data %[2]s. If a build fills that mount, let .gitignore name the directory itself", lacking, printable.ShellQuote(printable.Message(project.MountName(d.Mount))))
	}
	return nil
}

// describeProtected returns "" if a deletion is an ordinary edit.
func (c *Checkout) describeProtected(ctx context.Context, d project.Deletion) string {
	name := project.MountName(d.Mount)
	ignored, err := c.Project.Ignored(ctx, d)
	switch {
	case ignored.Rebuilt:
		return ""
	case len(ignored.Names) > 0:
		return fmt.Sprintf("files of %s that Git ignores: %s", name, project.Examples(ignored.Names, len(ignored.Names)))
	case err == nil && d.Count > len(d.Names):
		err = errors.New("they are too many to be listed")
	}
	if err != nil {
		return fmt.Sprintf("%d of the files of %s, and it is unknown whether Git ignores them (%v)", d.Count, name, err)
	}
	return ""
}
