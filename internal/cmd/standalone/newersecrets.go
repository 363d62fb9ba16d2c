package standalone

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/compose"
	backupcontroller "socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/installation/secretfiles"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/computecontract"
)

// updateSecrets runs after a restore. The service would otherwise give each guest the restored Secret, although the guest's
// data belongs to a newer one. A storage that cannot be read does not fail the restore.
func (c *cli) updateSecrets(ctx context.Context, config *Config, b *backup, file string, out io.Writer) error {
	command := c.command("restore " + shellWord(file) + " --newer-secrets")
	if config.BackupS3Config == "" && !config.hasGuestBackups() {
		fmt.Fprintf(out, "If your contracts declare data, copy their backups to %s before you start the service. They may have newer Secrets, so then run:\n  %s\n",
			config.backupDir(), command)
		return nil
	}
	newer, err := config.newerSecrets(ctx, b)
	if err != nil {
		fmt.Fprintf(out, "Warning: the guests' backups may have newer Secrets, but cannot all be read: %v\n"+
			"Remove the cause, and run this command before you start the service:\n  %s\n", err, command)
	}
	if err := config.replaceSecrets(ctx, newer, out); err != nil {
		return fmt.Errorf("the store is restored, but a Secret is older than the data of its guest: %w; before you start the service, run: %s", err, command)
	}
	return nil
}

// useNewerSecrets implements restore --newer-secrets.
func (c *cli) useNewerSecrets(ctx context.Context, b *backup, out io.Writer) error {
	config, _, err := c.readConfigForUpdate()
	if err != nil {
		return err
	}
	newer, err := config.newerSecrets(ctx, b)
	if len(newer) == 0 && err == nil {
		fmt.Fprintln(out, "The guests' backups have no newer Secret.")
	}
	return errors.Join(err, config.replaceSecrets(ctx, newer, out))
}

func (c *Config) replaceSecrets(ctx context.Context, newer map[string]map[string][]byte, out io.Writer) error {
	for _, name := range slices.Sorted(maps.Keys(newer)) {
		if err := (&secretfiles.Store{Dir: c.path("secrets")}).Replace(ctx, name, newer[name]); err != nil {
			return err
		}
		fmt.Fprintf(out, "Replaced the Secret %s with the newer one in the backup of its guest. The backup file still has its earlier version.\n", name)
	}
	return nil
}

// newerSecrets returns the Secrets that have changed between a backup file and the newest backup of a guest, by name. It
// omits those that the data directory no longer has as the file does. It continues after an error.
func (c *Config) newerSecrets(ctx context.Context, b *backup) (newer map[string]map[string][]byte, failures error) {
	passwords := b.passwords()
	places := backupcontroller.DefaultStorage(c.backupDir(), c.BackupS3Config, passwords)
	if !exists(c.backupDir()) && c.BackupS3Config != "" { // The service creates the directory.
		places = backupcontroller.DefaultStorage("", c.BackupS3Config, passwords)
	}
	all, err := backupcontroller.Answer(ctx, places, workspaces.Default, recovery.BackupRequest{})
	if err != nil {
		return nil, err
	}
	newer = map[string]map[string][]byte{}
	for _, q := range all.Repositories {
		name, stored, err := secretSince(ctx, places, q, b.CreatedAt, passwords)
		if err != nil && !errors.Is(err, repository.ErrWrongPassword) {
			failures = errors.Join(failures, fmt.Errorf("%s/%s: %w", q.Name, q.Contract, err))
		}
		if stored == nil {
			continue
		}
		current, _ := (&secretfiles.Store{Dir: c.path("secrets")}).Secret(ctx, "", v1alpha1.SecretReference{Name: name})
		if stored.ArchiveOnly {
			stored.Data[project.KeyRegistry] = current[project.KeyRegistry]
			if stored.Data, err = compose.CompleteSecret(stored.Data); err != nil {
				continue
			}
		}
		if current != nil && b.hasSecret(name, current) && !maps.EqualFunc(current, stored.Data, bytes.Equal) {
			newer[name] = stored.Data
		}
	}
	return newer, failures
}

// secretSince returns the Secret of a repository's newest backup, if that is newer than a time.
func secretSince(ctx context.Context, places backupcontroller.Storage, q recovery.BackupQuery, since time.Time, passwords []string) (string, *recovery.StoredSecret, error) {
	list, err := backupcontroller.Answer(ctx, places, workspaces.Default, recovery.BackupRequest{BackupQuery: q})
	if err != nil || list.Manifest == nil || list.Backups[0].Time.Time.Before(since.Truncate(time.Second)) {
		return "", nil, err
	}
	ref := compute.SecretOf(&list.Manifest.Spec, q.Contract)
	if ref == nil {
		return "", nil, nil
	}
	answer, err := backupcontroller.Answer(ctx, places, workspaces.Default, recovery.BackupRequest{BackupQuery: q, ReadSecret: true})
	if answer.SealedSecret == nil {
		return "", nil, err
	}
	stored, err := recovery.OpenSecret(answer.SealedSecret, passwords)
	return ref.Name, stored, err
}

// passwords returns the default passwords that the file's recovery keys yield.
func (b *backup) passwords() (passwords []string) {
	for name, key := range b.Store {
		if strings.HasPrefix(name, "secrets/"+computecontract.AuthoritySecret) {
			password, _ := recovery.BackupPassword(key, workspaces.Default) // The length of the result is valid.
			passwords = append(passwords, password)
		}
	}
	return passwords
}

// hasSecret reports whether the file has each key of a Secret with the same value.
func (b *backup) hasSecret(name string, data map[string][]byte) bool {
	for key, value := range data {
		if !bytes.Equal(b.Files[path.Join("secrets", name, key)], value) {
			return false
		}
	}
	return true
}
