package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// verifiedBytes is how much of a backup's contents a query reads. The restore verifies the rest.
	verifiedBytes = 32 << 20
	// searchTimeout limits the search for an intact backup, which only adds advice to a failure.
	searchTimeout = time.Minute
	// activeArchive is the revision of a Compose project that its guest has started last.
	activeArchive = project.Root + "/.state/active/" + project.KeyArchive
)

// Answer reads the storage of a workspace for a user.
func Answer(ctx context.Context, places Storage, workspace string, q recovery.BackupRequest) (answer recovery.BackupAnswer, err error) {
	var secret *v1alpha1.SecretReference
	if q.Secret.Name != "" {
		secret = &q.Secret
	}
	location, passwords, err := places.Locate(ctx, workspace, secret)
	switch {
	case secret == nil && q.Contract == "" && errors.Is(err, storage.ErrInvalidLocation):
		return answer, nil // The installation has no default location.
	case err != nil:
		return answer, err
	case q.Contract != "":
		return describeRepository(ctx, storage.Sub(location, v1alpha1.BackupRepository(q.Name, q.Contract)), slices.Concat(passwords, q.Passwords), q)
	}
	depth := repositoryDepth
	if q.Name != "" {
		location, depth = storage.Sub(location, q.Name), depth-1
	}
	found, err := repository.List(ctx, location, depth)
	for _, name := range found {
		if dir := path.Join(q.Name, name); v1alpha1.CheckBackupRepository(dir) == nil {
			answer.Repositories = append(answer.Repositories, recovery.BackupQuery{Name: path.Dir(dir), Contract: path.Base(dir), Secret: q.Secret})
		}
	}
	return answer, err
}

func describeRepository(ctx context.Context, backend storage.Backend, passwords []string, q recovery.BackupRequest) (answer recovery.BackupAnswer, err error) {
	repo, err := repository.Open(ctx, backend, passwords, repository.Options{})
	switch {
	case errors.Is(err, repository.ErrNotFound):
		return answer, nil
	case errors.Is(err, repository.ErrWrongPassword):
		return answer, fmt.Errorf("%w; import the recovery key of the installation that wrote these backups, or name their Secret with --secret", err)
	case err != nil:
		return answer, err
	}
	answer.KeyIndex = repo.PasswordIndex()
	snapshots, err := repo.Snapshots(ctx)
	if err != nil {
		return answer, err
	}
	snapshots = slices.DeleteFunc(snapshots, func(s repository.Snapshot) bool { return !s.CopyOf.IsZero() })
	if len(snapshots) == 0 {
		return answer, nil
	}
	chosen := snapshots[max(0, slices.IndexFunc(snapshots, func(s repository.Snapshot) bool { return !s.Inconsistent }))]
	if q.From != "" {
		if chosen, err = snapshots.Find(q.From); err != nil {
			return answer, err
		}
	}
	if q.Verify {
		if err := verify(ctx, repo, chosen, snapshots); err != nil {
			return answer, err
		}
	}
	if q.ReadSecret {
		answer.SealedSecret, err = sealedSecret(ctx, repo, chosen, passwords[answer.KeyIndex])
		return answer, err
	}
	answer.Award = snapshots[0].Award
	for part := range slices.Chunk(snapshots[:min(len(snapshots), recovery.MaxAnsweredBackups)], v1alpha1.MaxListedBackups) {
		answer.Backups = append(answer.Backups, listed(part)...)
	}
	manifest, err := repo.Manifest(ctx, snapshots)
	if err == nil && manifest != "" && len(manifest) <= maxManifestBytes {
		err = json.Unmarshal([]byte(manifest), &answer.Manifest)
	}
	return answer, err
}

// verify checks the backup that a new guest receives. For a damaged one, it names the newest intact backup.
func verify(ctx context.Context, repo *repository.Repository, chosen repository.Snapshot, all repository.Snapshots) error {
	check := func(ctx context.Context, s repository.Snapshot) error {
		if !s.Secret.IsZero() {
			if _, err := repo.Secret(ctx, s.Secret); err != nil {
				return err
			}
		}
		return repo.Verify(ctx, s.Tree, verifiedBytes)
	}
	err := check(ctx, chosen)
	if err == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	for i := 0; i < len(all) && limited.Err() == nil && errors.Is(err, repository.ErrDamaged); i++ {
		if s := all[i]; s.ID != chosen.ID && len(s.Paths) > 0 && check(limited, s) == nil {
			return fmt.Errorf("backup %s: %w; the newest intact backup is %s from %s, which --from selects", chosen.ID.Short(), err, s.ID.Short(), timeText(s.Time))
		}
	}
	return fmt.Errorf("backup %s: %w", chosen.ID.Short(), err)
}

// sealedSecret returns nil if a snapshot has no Secret. Earlier releases stored none, but the files of a Compose
// project contain its archive.
func sealedSecret(ctx context.Context, repo *repository.Repository, s repository.Snapshot, password string) ([]byte, error) {
	if !s.Secret.IsZero() {
		data, err := repo.Secret(ctx, s.Secret)
		if err != nil {
			return nil, err
		}
		return recovery.StoredSecret{Data: data}.Seal(password)
	}
	archive, err := repo.ReadFile(ctx, s.Tree, activeArchive, corev1.MaxSecretSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return recovery.StoredSecret{Data: map[string][]byte{project.KeyArchive: archive}, ArchiveOnly: true}.Seal(password)
}
