package backup

import (
	"context"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// imageRecordTimeout limits the search for a record, during which the project is down.
const imageRecordTimeout = 30 * time.Second

// passImagesOn gives the new guest of a Compose project the pins and the rejected images of the newest backup, unless it has
// received that backup. A restore then changes only the data.
func (p *pass) passImagesOn(ctx context.Context, chosen choice) error {
	if !strings.Contains(p.c.Spec.Prepare, project.Program) {
		return nil
	}
	repo, newer, err := p.backupsAfter(ctx, chosen)
	if err != nil || len(newer) == 0 {
		return err
	}
	secret, err := p.secretForPrepare(ctx)
	if err != nil {
		return err
	}
	record, found := findImageRecord(ctx, repo, newer, project.SecretOf(secret).ID().Revision)
	if !found {
		return ctx.Err()
	}
	guest, err := p.login(ctx)
	if err != nil {
		return err
	}
	return guest.InheritImages(ctx, record)
}

// backupsAfter returns the repository of a choice, and its newer backups, the newest first. It omits the claims, whose data can be old.
func (p *pass) backupsAfter(ctx context.Context, chosen choice) (_ *repository.Repository, newer repository.Snapshots, err error) {
	repo, all := p.repo, p.snapshots
	if chosen.source != nil {
		repo = chosen.source
		if all, err = repo.Snapshots(ctx); err != nil {
			return nil, nil, err
		}
	}
	for i := range all {
		if all[i].Kind == repository.Claim {
			continue
		}
		if chosen.snapshot != nil && all[i].ID == chosen.snapshot.ID {
			break
		}
		newer = append(newer, all[i])
	}
	return repo, newer, nil
}

// findImageRecord passes over the backups that are damaged or lack the project, because those are reasons to restore an older one.
func findImageRecord(ctx context.Context, repo *repository.Repository, backups repository.Snapshots, revision string) (project.ImageRecord, bool) {
	ctx, cancel := context.WithTimeout(ctx, imageRecordTimeout)
	defer cancel()
	for i := range backups {
		read := func(path string) ([]byte, error) {
			return repo.ReadFile(ctx, backups[i].Tree, path, project.MaxImageRecordFile)
		}
		record, err := project.ReadImageRecord(read, revision)
		if err == nil {
			return record, true
		}
		klog.FromContext(ctx).Info("Failed to read the project's pins from a backup", "backup", backups[i].ID.Short(), "err", err)
		if ctx.Err() != nil {
			break
		}
	}
	return project.ImageRecord{}, false
}
