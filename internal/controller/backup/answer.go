package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// A query verifies a backup for at most verifyTimeout, and reads at most verifiedBytes of its files' contents. The
	// restore verifies the rest.
	verifyTimeout = 15 * time.Second
	verifiedBytes = 128 << 20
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
	files, err := location.List(ctx, cmp.Or(q.Name, "."))
	for _, f := range files {
		if dir, ok := strings.CutSuffix(path.Join(q.Name, f.Name), "/config"); ok && v1alpha1.CheckBackupRepository(dir) == nil {
			answer.Repositories = append(answer.Repositories, recovery.BackupQuery{Name: path.Dir(dir), Contract: path.Base(dir), Secret: q.Secret})
		}
	}
	return answer, err
}

func describeRepository(ctx context.Context, backend storage.Backend, passwords []string, q recovery.BackupRequest) (answer recovery.BackupAnswer, err error) {
	var repo *repository.Repository
	err = repository.ErrWrongPassword
	for i := 0; i < len(passwords) && errors.Is(err, repository.ErrWrongPassword); i++ {
		answer.KeyIndex = i
		repo, err = repository.Open(ctx, backend, passwords[i:i+1], repository.Options{})
	}
	switch {
	case errors.Is(err, repository.ErrNotFound):
		return answer, nil
	case errors.Is(err, repository.ErrWrongPassword):
		return answer, fmt.Errorf("%w; import the recovery key of the installation that wrote these backups, or name their Secret with --secret", err)
	case err != nil:
		return answer, err
	}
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
	limited, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	check := func(s repository.Snapshot) (err error) {
		if !s.Secret.IsZero() {
			_, err = repo.Secret(limited, s.Secret)
		}
		return cmp.Or(err, repo.Verify(limited, s.Tree, verifiedBytes))
	}
	err := check(chosen)
	if err == nil || limited.Err() != nil {
		return ctx.Err()
	}
	for i := 0; i < len(all) && limited.Err() == nil && errors.Is(err, repository.ErrDamaged); i++ {
		if s := all[i]; s.ID != chosen.ID && len(s.Paths) > 0 && check(s) == nil {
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
