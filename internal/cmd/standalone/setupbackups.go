package standalone

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	backupcontroller "socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// backupLocation is the storage that setup has tested.
type backupLocation struct {
	storage.Backend
	// Either dir or bucket is set.
	dir    string
	bucket backupcontroller.Bucket
	// hasBackups is true if the location already contains repositories.
	hasBackups bool
}

func (l *backupLocation) String() string { return cmp.Or(l.dir, l.bucket.URL) }

// configure makes a configuration use the location.
func (l *backupLocation) configure(c *Config) {
	if c.BackupDir, c.BackupS3Config = l.dir, ""; l.dir == "" {
		c.BackupS3Config = c.path(bucketDir)
	}
}

// save writes the bucket's keys to the data directory.
func (l *backupLocation) save(c *Config) error {
	if l == nil || l.dir != "" {
		return nil
	}
	for name, content := range l.bucket.Files() {
		if err := atomicfile.WritePrivate(c.path(bucketDir, name), []byte(content)); err != nil {
			return err
		}
	}
	return nil
}

// chooseBackups asks for the storage unless a flag names it, and tests it.
func (s *setup) chooseBackups(ctx context.Context) error {
	if s.backups != "" {
		err := s.tryBackups(ctx)
		if err == nil || ctx.Err() != nil || s.lastBucket.URL == "" || os.Getenv("AWS_SECRET_ACCESS_KEY") != "" || !prompt.IsTerminal(s.in) {
			return err
		}
		s.line("Error", "%v", err) // The user may have mistyped a key.
	} else if !s.request {
		return nil
	}
	return s.insist(ctx, true, func() error {
		if err := s.askForBackups(ctx); err != nil {
			return err
		}
		return s.tryBackups(ctx)
	})
}

// askForBackups offers the previous bucket again, so that Enter does not select this machine's disk by accident.
func (s *setup) askForBackups(ctx context.Context) error {
	choices := "empty for this machine's disk"
	if s.lastBucket.URL != "" {
		choices = "empty for " + s.lastBucket.URL + ", or none to skip this step"
	}
	answer, err := s.ask(ctx, "\nBackups outlive this machine only in an S3 bucket or on another machine's disk.\nURL or directory for backups ("+choices+"): ")
	if s.backups = cmp.Or(answer, s.lastBucket.URL); answer == "none" {
		s.backups = ""
	}
	return err
}

func (s *setup) tryBackups(ctx context.Context) (err error) {
	if s.location = nil; s.backups == "" {
		return nil
	}
	if s.location, err = s.openLocation(ctx); err == nil {
		err = s.location.test(ctx)
	}
	if err != nil {
		return fmt.Errorf("--backups: %w", err)
	}
	s.location.configure(&s.config)
	s.line("Backups", "%s", s.location)
	if warning := storage.CapWarning(s.location.bucket.URL); warning != "" {
		s.line("", "Warning: %s", warning)
	}
	if sameDevice(s.location.dir, existingParent(s.config.DataDir)) {
		s.line("", "Warning: that directory would be lost with this machine's disk. Check that its own disk is mounted.")
	}
	return nil
}

func (s *setup) openLocation(ctx context.Context) (l *backupLocation, err error) {
	l = &backupLocation{}
	if host, _, _ := strings.Cut(s.backups, "/"); strings.ContainsAny(strings.TrimLeft(host, "."), ".:") {
		if l.bucket, err = s.readBucket(ctx); err == nil {
			s.lastBucket = l.bucket
			l.Backend, err = l.bucket.Open()
		}
		return l, err
	}
	if !filepath.IsAbs(s.backups) { // The value can be a URL that lacks its scheme, so it is not made absolute.
		return nil, errors.New("specify a URL such as https://s3.example.net/bucket, or the absolute path of a directory")
	}
	l.dir = filepath.Clean(s.backups)
	if err := (&Config{DataDir: s.config.DataDir, BackupDir: l.dir}).validateBackupDir(); err != nil {
		return nil, err
	}
	if err := os.Mkdir(l.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("mount the disk, or create the parent directory (%w)", err)
	}
	l.Backend = storage.NewDirectory(l.dir)
	return l, nil
}

// readBucket takes the bucket's keys from the variables of the AWS CLI, or asks for them.
func (s *setup) readBucket(ctx context.Context) (b backupcontroller.Bucket, err error) {
	b = backupcontroller.Bucket{
		URL: strings.TrimPrefix(s.backups, "s3:"), AccessKeyID: os.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: os.Getenv("AWS_SECRET_ACCESS_KEY"),
		Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
	}
	if strings.HasPrefix(b.URL, "//") {
		return b, errors.New("an s3:// URL names no server: use one such as https://s3.example.net/bucket")
	}
	if !strings.HasPrefix(b.URL, "https://") && !strings.HasPrefix(b.URL, "http://") && strings.Contains(b.URL, "://") {
		return b, errors.New("the URL must start with https://, as in https://s3.example.net/bucket")
	}
	if b.URL, err = storage.CanonicalS3URL("s3:" + b.URL); err != nil {
		return b, err
	}
	if os.Getenv("AWS_SESSION_TOKEN") != "" {
		return b, errors.New("AWS_SESSION_TOKEN is set, but the service requires keys that do not expire: unset the AWS variables, or set other keys")
	}
	if file := os.Getenv("AWS_CA_BUNDLE"); file != "" {
		certificates, err := textfile.Read(file)
		if err != nil {
			return b, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		b.CA = string(certificates)
	}
	hint := ": "
	if s.lastBucket.URL != "" {
		hint = " (empty for the same one): "
	}
	if b.AccessKeyID == "" {
		b.AccessKeyID, err = s.ask(ctx, "Access key ID"+hint)
	}
	if b.SecretAccessKey == "" && err == nil && prompt.IsTerminal(s.in) {
		b.SecretAccessKey, err = askSecret(ctx, s.in, s.out, "Secret access key"+hint)
	}
	b.AccessKeyID, b.SecretAccessKey = cmp.Or(b.AccessKeyID, s.lastBucket.AccessKeyID), cmp.Or(b.SecretAccessKey, s.lastBucket.SecretAccessKey)
	if err == nil && (b.AccessKeyID == "" || b.SecretAccessKey == "") {
		err = errors.New("the bucket's keys are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which sudo keeps only with " +
			"--preserve-env=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY,AWS_REGION,AWS_DEFAULT_REGION,AWS_CA_BUNDLE")
	}
	return b, err
}

// test uses each permission that backups require.
func (l *backupLocation) test(ctx context.Context) error {
	name, content := ".setup-"+rand.Text(), []byte("test")
	if err := l.Save(ctx, name, content); err != nil {
		return err
	}
	_, err := l.Load(ctx, name, 0, int64(len(content)))
	if err := errors.Join(err, l.Remove(ctx, name)); err != nil {
		return err
	}
	found, err := repository.List(ctx, l, repositoryDepth)
	l.hasBackups = len(found) > 0
	return err
}

// foundBackups reports whether the new storage has the backups of an earlier installation.
func (s *setup) foundBackups() bool { return s.location != nil && s.location.hasBackups }

// printRecovery shows the recovery key, unless the user is going to import that of an earlier installation. The key
// appears only on a terminal, so that it reaches no log.
func (s *setup) printRecovery(ctx context.Context, c *Config) {
	const advice = "Without the recovery key, nobody can read your backups. It also gives root access to your guests. "
	switch {
	case c.Request == nil || s.foundBackups():
		return
	case prompt.IsTerminal(s.out):
		if keys, err := c.exportKeys(ctx); err == nil {
			fmt.Fprintf(s.out, "\n%sPut it into a password manager now:\n\n%s\n", advice, recovery.FormatKeys(keys))
			return
		}
	}
	fmt.Fprintln(s.out, advice+"Put the output of this command into a password manager:\n  kubectl-infra recovery-key export")
}

// warnOfEarlierOffer ignores errors, because the service reports the same receipts.
func (s *setup) warnOfEarlierOffer(ctx context.Context, pds string) {
	if held, _ := hostadmin.HeldReceipts(ctx, s.config.Account, pds); len(held) > 0 {
		s.line("Offer", "Warning: another installation of this account hosts guests (%d). This offer replaces that one, and can take its requests.\n"+
			"If that machine still runs, stop its service first, or use another account. If it is lost, run kubectl-infra recover afterwards.", len(held))
	}
}
