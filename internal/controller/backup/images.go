package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// These values limit the search for a record, during which the project is down. With their backoff, the attempts outlast a
// brief outage of the storage. A lasting error must not prevent the restore, because it is a reason to choose an older backup.
const imageRecordTimeout, imageRecordAttempts = 30 * time.Second, 6

// passImagesOn gives the new guest of a Compose project the pins and the rejected images of the newest backup, unless it has
// received that backup. A restore then changes only the data.
//
// The newest backup is the record of both, because it outlasts the store, and because a backup follows each update,
// whichever client has made it.
func (p *pass) passImagesOn(ctx context.Context, chosen choice) (warning string, _ error) {
	if !strings.Contains(p.c.Spec.Prepare, project.Program) {
		return "", nil
	}
	repo, newer, err := p.backupsAfter(ctx, chosen)
	if err != nil || len(newer) == 0 {
		return "", err
	}
	secret, err := p.secretForPrepare(ctx)
	if err != nil {
		return "", err
	}
	record, unread := findImageRecord(ctx, repo, newer, project.SecretOf(secret).ID().Revision)
	if unread != nil {
		p.memory.failedImageSearches++
		if p.memory.failedImageSearches < imageRecordAttempts && !errors.Is(unread, repository.ErrDamaged) {
			return "", unread
		}
		warning = "a newer backup cannot be read, so the project may run earlier images"
	}
	if record == nil {
		return warning, ctx.Err()
	}
	guest, err := p.login(ctx)
	if err != nil {
		return "", err
	}
	return warning, guest.InheritImages(ctx, *record)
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

// findImageRecord returns the newest readable record, or nil. It also returns the last error that may have hidden a newer one.
func findImageRecord(ctx context.Context, repo *repository.Repository, backups repository.Snapshots, revision string) (_ *project.ImageRecord, unread error) {
	ctx, cancel := context.WithTimeout(ctx, imageRecordTimeout)
	defer cancel()
	for i := range backups {
		read := func(path string) ([]byte, error) {
			return repo.ReadFile(ctx, backups[i].Tree, path, project.MaxImageRecordFile)
		}
		record, err := project.ReadImageRecord(read, revision)
		if err == nil {
			return &record, unread
		}
		if !errors.Is(err, fs.ErrNotExist) {
			unread = fmt.Errorf("reading the project's pins from backup %s: %w", backups[i].ID.Short(), err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, unread
}
