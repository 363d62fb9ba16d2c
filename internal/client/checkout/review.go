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
		changes.Deletion = c.Project.WithoutRepository(changes.Deletion)
		if ignored, err := c.Project.Ignored(ctx, changes.Deletion); err == nil && len(ignored.Names) == len(changes.Names) {
			return nil
		}
		change = "your deletion of " + project.Examples(changes.Names, changes.Count)
	}
	name := printable.Message(project.MountName(changes.Mount))
	return fmt.Errorf("%s would not be deployed, because %s has changed in the guest, and is kept as data. To keep that data, add --skip-mount %s, "+
		"with which this and later deploys leave that mount alone. To discard it, add --replace-data %[3]s", change, name, printable.ShellQuote(name))
}

// checkDeletions refuses an update that deletes protected files, because the Secret replaces a small mount as a whole.
func (c *Checkout) checkDeletions(ctx context.Context, deletions []project.Deletion) error {
	isDue := c.onceForEachMount()
	for _, d := range deletions {
		if !isDue(d.Mount) {
			continue
		}
		switch protected, err := c.protectedFiles(ctx, d, false); {
		case err != nil:
			return err
		case protected != "":
			return fmt.Errorf("your copy lacks %s. Copy them into your checkout, or add --skip-mount %s, with which this and later deploys leave that mount alone. "+
				"To delete them, add --replace-data %[2]s. %s", protected, printable.ShellQuote(printable.Message(project.MountName(d.Mount))), buildAdvice)
		}
	}
	return nil
}

const buildAdvice = "If a build fills that mount, let .gitignore name the directory itself"

// mayDeleteFromLargeMount implements filecopy.Copy.MayDelete. A large mount can keep its files during an update, so nothing is refused.
func (c *Checkout) mayDeleteFromLargeMount(ctx context.Context, d project.Deletion) (bool, error) {
	protected, err := c.protectedFiles(ctx, d, true)
	if err == nil && protected != "" {
		c.Files.User.Warn(fmt.Sprintf("your copy lacks %s, so the guest deletes no file there. To delete them, deploy at a terminal without --yes, and confirm that. %s",
			protected, buildAdvice))
	}
	return protected == "", err
}

// protectedFiles decides whether a mount of any size loses the files that the user's copy lacks. It returns "" if that is an ordinary edit,
// or if the user agrees. Otherwise, it describes the files that a fresh checkout may lack by design. A doubt protects them only if
// canKeep is true, because it must not refuse a pipeline.
func (c *Checkout) protectedFiles(ctx context.Context, d project.Deletion, canKeep bool) (string, error) {
	name, d := project.MountName(d.Mount), c.Project.WithoutRepository(d)
	ignored, err := c.Project.Ignored(ctx, d)
	if err == nil && d.Count > len(d.Names) {
		err = errors.New("they are too many to be listed")
	}
	var protected string
	switch {
	case ignored.Rebuilt && !d.Shrinks: // A few uploads from local tests are no new build of a site's uploads.
		return "", nil
	case len(ignored.Names) > 0:
		protected = fmt.Sprintf("files of %s that Git ignores: %s", name, project.Examples(ignored.Names, len(ignored.Names)))
	case err != nil:
		protected = fmt.Sprintf("%d of the files of %s, and it is unknown whether Git ignores them (%v)", d.Count, name, err)
	case ignored.Doubtful && canKeep:
		protected = fmt.Sprintf("%d of the files of %s: %s", d.Count, name, project.Examples(d.Names, d.Count))
	default:
		return "", nil
	}
	protected = printable.Excerpt(protected, maxText)
	if !c.Files.User.CanAsk() {
		return protected, nil
	}
	if agrees, err := c.Files.User.Agrees(ctx, "Your copy lacks "+protected+". Do you want to delete them in the guest?"); err != nil || !agrees {
		return protected, err
	}
	return "", nil
}
