package standalone

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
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
func (s *setup) moveBackups(ctx context.Context, old *Config, save func() error) (err error) {
	if !s.hasUnit() && old.isRunning() {
		return errStopFirst
	}
	sources, dir := map[string]storage.Backend{}, filepath.Clean(old.backupDir())
	if old.BackupS3Config != "" {
		bucket, err := backupcontroller.ReadBucket(old.BackupS3Config)
		if current, _ := storage.CanonicalS3URL(bucket.URL); err == nil && current != s.location.bucket.URL {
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
	resume, err := s.copyBackups(ctx, old, sources)
	if err != nil {
		return fmt.Errorf("--backups: the service keeps its storage, because %w", err)
	}
	defer func() { err = errors.Join(err, resume()) }()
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

// copyBackups copies most of the data while the service runs, and then pauses it for the rest. On success, the caller must resume it.
func (s *setup) copyBackups(ctx context.Context, old *Config, sources map[string]storage.Backend) (resume func() error, err error) {
	jobs, err := s.addJobs(ctx, nil, sources)
	if err != nil {
		return nil, err
	}
	for _, j := range jobs {
		s.line("Copying", "%s", j.name)
		if err := j.Begin(ctx); err != nil {
			return nil, fmt.Errorf("%s cannot be copied: %w", j.name, err)
		}
	}
	if resume, err = s.pauseService(ctx, old); err != nil {
		return nil, err
	}
	if err = s.finishJobs(ctx, jobs, sources); err != nil {
		err = errors.Join(err, resume())
	}
	return resume, err
}

// copyJob is the copy of one repository.
type copyJob struct {
	source, name string
	*repository.Mirror
}

// addJobs checks and adds the repositories that have no job yet.
func (s *setup) addJobs(ctx context.Context, jobs []copyJob, sources map[string]storage.Backend) ([]copyJob, error) {
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		names, err := repository.List(ctx, sources[source], repositoryDepth)
		if err != nil {
			return nil, fmt.Errorf("%s cannot be read: %w", source, err)
		}
		for _, name := range names {
			if slices.ContainsFunc(jobs, func(j copyJob) bool { return j.source == source && j.name == name }) {
				continue
			}
			j := copyJob{source, name, &repository.Mirror{From: storage.Sub(sources[source], name), To: storage.Sub(s.location, name)}}
			if err := repository.CheckMirror(ctx, j.From, j.To); errors.Is(err, storage.ErrNotFound) {
				s.line("Skipped", "%s, because it has lost its file config", name)
				continue
			} else if err != nil {
				return nil, fmt.Errorf("%s cannot be copied: %w; choose an empty prefix or directory", name, err)
			}
			jobs = append(jobs, j)
		}
	}
	return jobs, nil
}

// finishJobs includes the repositories that the service has created during the first copy.
func (s *setup) finishJobs(ctx context.Context, jobs []copyJob, sources map[string]storage.Backend) error {
	jobs, err := s.addJobs(ctx, jobs, sources)
	if err != nil {
		return err
	}
	for _, j := range jobs {
		if err := j.Finish(ctx); err != nil {
			return fmt.Errorf("%s cannot be copied: %w", j.name, err)
		}
		s.line("Copied", "%s", j.name)
	}
	return nil
}

var errStopFirst = errors.New("the service is running: stop it first, so that --backups can move its backups; its guests keep running")

// pauseService locks the data directory. If systemd runs the service, it stops it until resume is called.
func (s *setup) pauseService(ctx context.Context, c *Config) (resume func() error, _ error) {
	ctx, start := context.WithoutCancel(ctx), func() error { return nil }
	if c.isRunning() {
		signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // The end of an SSH session must not leave the service stopped.
		start = func() error {
			s.restarted = true
			if err := s.systemctl(ctx, "start"); err != nil {
				return fmt.Errorf("the service has not started again: %w; to start it, run: %s", err, s.serviceCommand("start"))
			}
			return nil
		}
		if err := s.systemctl(ctx, "stop"); err != nil { // After Ctrl-C, systemd still stops it.
			_ = start() // This fails too if systemd does not run the service.
			return nil, errStopFirst
		}
		s.line("Service", "is stopped for the rest of the copy, and its guests keep running")
	}
	lock, err := installation.AcquireLock(c.DataDir)
	if errors.Is(err, installation.ErrLocked) { // It runs outside systemd.
		return nil, errStopFirst
	} else if err != nil {
		return nil, errors.Join(err, start())
	}
	return func() error {
		_ = lock.Release() // The lock also ends with the process.
		return start()
	}, nil
}
