package projects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/guestsize"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// PlanFiles compares Files with the project's guest, and sets the versions of their targets. Without a guest that can be updated,
// it leaves that to the update.
func (u *ProjectUpdate) PlanFiles(ctx context.Context) error {
	if len(u.Files.Sources) == 0 || u.Project.Infra == nil {
		return nil
	}
	g := u.Project.Guest()
	guest, err := CheckUpdate(ctx, u.Options.Contracts, g)
	switch {
	case errors.Is(err, ErrMoving) && !u.Files.HasInstructions():
		u.Options.Warn("large mounts are not sent during a move, so run the command again after it")
		return nil
	case err != nil || guest == nil:
		return err
	}
	if err := u.Files.Plan(ctx, u.askFor(g)); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return nil
}

func (u *ProjectUpdate) askFor(g client.DeclaredGuest) filecopy.Ask {
	return func(ctx context.Context, q project.Request, data func(io.Writer) error) (*project.Result, error) {
		return u.askWithData(ctx, g, q, data)
	}
}

// hasSupplies reports whether the guest may need more than the Secret.
func (u *ProjectUpdate) hasSupplies() bool { return len(u.Sources.Builds) > 0 || u.Files.Pending() }

// supply gives the guest the images and the files that the Secret lacks.
func (u *ProjectUpdate) supply(ctx context.Context, g client.DeclaredGuest) error {
	if err := u.build(ctx, g); err != nil {
		return err
	}
	err := u.Files.Send(ctx, u.askFor(g), u.secretID())
	if errors.Is(err, ErrDisconnected) {
		return fmt.Errorf("%w; to continue the upload, run the command again", err)
	}
	return err
}

// verifyFiles returns the failure of an update, or checks its imports and replacements. A revision that does not work can still have
// replaced data, so it then only learns the backup.
func (u *ProjectUpdate) verifyFiles(ctx context.Context, g client.DeclaredGuest, failure error) error {
	if _, answered := errors.AsType[*rollout.RunnerError](failure); failure != nil && (!answered || !u.Rollout.Applied) {
		return failure
	}
	return cmp.Or(failure, u.Files.Verify(ctx, u.askFor(g)))
}

// AcknowledgeFiles tells the guest that the user has seen the backups of the replaced data, if there are any.
// The same command then replaces the data again.
func (u *ProjectUpdate) AcknowledgeFiles(ctx context.Context, g client.DeclaredGuest) error {
	if len(u.Files.Backups()) == 0 {
		return nil
	}
	_, err := u.ask(ctx, g, project.Request{Operation: project.Acknowledge})
	return err
}

// abandonReplacement keeps a later --replace-data from being taken for the repetition of one that was interrupted before this deploy.
func (u *ProjectUpdate) abandonReplacement() {
	if u.Files.Replaces() || u.runner.version <= project.TransferVersion {
		return
	}
	_, _ = u.runner.ask(project.Request{Operation: project.Acknowledge}, io.Discard) // The next deploy repeats it.
}

// CheckBackedUp returns an error unless the backups of a contract have all data of a target.
func CheckBackedUp(data *v1alpha1.ContractData, t *project.Target) error {
	dir := t.GuestPath()
	if !slices.ContainsFunc(data.Paths, func(declared string) bool { return project.Within(dir, declared) }) {
		return fmt.Errorf("the backups omit %s, because data.paths lacks %s: add that path to the Infra, or omit the flag", t.Describe(), dir)
	}
	for _, pattern := range data.Exclude {
		if overlaps(pattern, dir) {
			return fmt.Errorf("the backups omit files of %s, because data.exclude has %q: remove that entry from the Infra, or omit the flag", t.Describe(), pattern)
		}
	}
	return nil
}

// overlaps reports whether a pattern of data.exclude can match a directory, one of its parents, or a path in it.
func overlaps(pattern, dir string) bool {
	patterns, names := strings.Split(pattern, "/"), strings.Split(dir, "/")
	for i := range min(len(patterns), len(names)) {
		if matched, _ := path.Match(patterns[i], names[i]); !matched { // The server has validated the pattern.
			return false
		}
	}
	return true
}

// CheckStorage returns an error if data does not fit into a new project's guest or into its backups.
func CheckStorage(contract *v1alpha1.Contract, data filecopy.Size) error {
	if data.Apparent == 0 {
		return nil
	}
	disk := guestsize.Effective("", guestsize.Size(ptr.Deref(contract.Resources, v1alpha1.ComputeResources{}))).Storage.Value()
	const gib = 1 << 30
	// The system and Docker need about 2 GiB, and the runner keeps a twentieth of the disk free. The advice adds room for images and growth.
	if data.Disk+2*gib > disk-disk/20 {
		return fmt.Errorf("the project's data needs %s, which does not fit beside the system and the images on a disk of %s: add --storage %dGi",
			units.FormatSize(data.Disk), units.FormatSize(disk), data.Disk*5/4/gib+5)
	}
	if limit := contract.Data.SizeLimit(); data.Apparent > limit {
		return fmt.Errorf("the project's files have %s, but its backups are limited to %s: add --max-backup-size %s",
			units.FormatSize(data.Apparent), units.FormatSize(limit), units.FormatSize(compute.BackupLimitFor(data.Apparent)))
	}
	return nil
}
