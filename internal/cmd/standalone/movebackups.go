package standalone

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	backupcontroller "socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/installation"
)

// repositoryDepth is the number of names in WORKSPACE/INFRA/CONTRACT.
const repositoryDepth = 3

// moveBackups copies the backups of an existing installation to the location of --backups. The function save writes the
// new configuration. The source stays in use until the copy is complete, so the command can be repeated.
func (s *setup) moveBackups(ctx context.Context, old *Config, save func() error) error {
	resume, err := s.pauseService(ctx, old)
	if err != nil {
		return err
	}
	defer resume()
	sources, dir := map[string]storage.Backend{}, filepath.Clean(old.backupDir())
	if old.BackupS3Config != "" {
		bucket, err := backupcontroller.ReadBucket(old.BackupS3Config)
		if err == nil && bucket.URL != s.location.bucket.URL {
			sources[bucket.URL], err = bucket.Open()
		}
		if err != nil {
			return fmt.Errorf("backupS3Config: %w", err)
		}
	}
	if exists(dir) && dir != s.location.dir || old.BackupDir != "" && !exists(dir) {
		sources[dir] = storage.NewDirectory(dir)
	}
	if to := s.location.dir; to != "" && sources[dir] != nil && (project.Within(to, dir) || project.Within(dir, to) || sameFile(dir, to)) {
		return fmt.Errorf("--backups %q overlaps the current directory %s: choose another one", to, dir)
	}
	if old.hasGuestBackups() || old.BackupS3Config != "" { // The location then has this installation's own backups.
		s.location.hasBackups = false
	}
	if err := s.copyBackups(ctx, sources); err != nil {
		return fmt.Errorf("--backups: the service keeps its storage, because %w", err)
	}
	if err := save(); err != nil || sources[dir] == nil || !old.hasGuestBackups() {
		return err
	}
	moved := dir + ".moved-" + time.Now().UTC().Format("20060102T150405")
	if err := os.Rename(dir, moved); err != nil && s.config.backupDir() == dir {
		return fmt.Errorf("the service uses %s as long as it exists: rename it (%w)", dir, err)
	} else if err != nil { // It is a mount point.
		moved = dir
	}
	s.line("Backups", "the originals are in %s, which you can delete", moved)
	return nil
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a)
	second, _ := os.Stat(b)
	return first != nil && second != nil && os.SameFile(first, second)
}

// copyBackups checks all repositories before it copies the first one.
func (s *setup) copyBackups(ctx context.Context, sources map[string]storage.Backend) error {
	type job struct {
		name     string
		from, to storage.Backend
	}
	var jobs []job
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		names, err := repository.List(ctx, sources[source], repositoryDepth)
		if err != nil {
			return fmt.Errorf("%s cannot be read: %w", source, err)
		}
		for _, name := range names {
			j := job{name, storage.Sub(sources[source], name), storage.Sub(s.location, name)}
			if err := repository.CheckMirror(ctx, j.from, j.to); errors.Is(err, storage.ErrNotFound) {
				s.line("Skipped", "%s, because it has lost its file config", name)
				continue
			} else if err != nil {
				return fmt.Errorf("%s cannot be copied: %w; choose an empty prefix or directory", name, err)
			}
			jobs = append(jobs, j)
		}
	}
	for _, j := range jobs {
		if err := repository.Mirror(ctx, j.from, j.to); err != nil {
			return fmt.Errorf("%s cannot be copied: %w", j.name, err)
		}
		s.line("Copied", "%s", j.name)
	}
	return nil
}

// pauseService locks the data directory. If systemd runs the service, it stops it until resume is called.
func (s *setup) pauseService(ctx context.Context, c *Config) (resume func(), _ error) {
	lock, err := installation.AcquireLock(c.DataDir)
	stopped := errors.Is(err, installation.ErrLocked) && s.systemctl(ctx, "stop") == nil
	if stopped {
		s.line("Service", "is stopped for the copy, and its guests keep running")
		lock, err = installation.AcquireLock(c.DataDir)
	}
	if errors.Is(err, installation.ErrLocked) {
		return nil, errors.New("--backups: the service is running: stop it first; its guests keep running")
	} else if err != nil {
		return nil, err
	}
	return func() {
		_ = lock.Release() // The lock also ends with the process.
		if !stopped {
			return
		}
		if err := s.systemctl(context.WithoutCancel(ctx), "start"); err != nil {
			s.line("Service", "Warning: it has not started again: %v", err)
		}
		s.restarted = true
	}, nil
}
