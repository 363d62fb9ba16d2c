package projects

import (
	"context"
	"errors"
	"fmt"
	"io"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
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
	case errors.Is(err, ErrMoving):
		u.Options.Warn("large mounts and imports are not sent during a move, so run the command again after it")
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

// CheckStorage returns an error if some bytes of data do not fit into a new project's guest or into its backups.
func CheckStorage(contract *v1alpha1.Contract, data int64) error {
	if data == 0 {
		return nil
	}
	disk := guestsize.Effective("", guestsize.Size(ptr.Deref(contract.Resources, v1alpha1.ComputeResources{}))).Storage.Value()
	const gib = 1 << 30
	// The system and Docker need about 2 GiB, and the runner keeps a twentieth of the disk free. The advice adds room for images and growth.
	if data+2*gib > disk-disk/20 {
		return fmt.Errorf("the project's data needs %s, which does not fit beside the system and the images on a disk of %s: add --storage %dGi",
			units.FormatSize(data), units.FormatSize(disk), data*5/4/gib+5)
	}
	if limit := contract.Data.SizeLimit(); data > limit {
		return fmt.Errorf("the project's data needs %s, but its backups are limited to %s: add --max-backup-size %s",
			units.FormatSize(data), units.FormatSize(limit), units.FormatSize(compute.BackupLimitFor(data)))
	}
	return nil
}
