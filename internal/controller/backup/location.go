package backup

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the keys of the Secret that spec.backup.secretRef names.
const (
	keyPassword        = "password"
	keyURL             = "url"
	keyAccessKeyID     = "accessKeyID"
	keySecretAccessKey = "secretAccessKey"
	keyRegion          = "region"
	keyCA              = "ca.crt"
)

var secretKeys = []string{keyPassword, keyURL, keyAccessKeyID, keySecretAccessKey, keyRegion, keyCA}

// repositoryDepth is the number of names in INFRA/CONTRACT.
const repositoryDepth = 2

// maxBuckets limits the S3 clients that are kept, with their connections.
const maxBuckets = 256

// Secrets is a source of Secrets.
type Secrets interface {
	// Secret returns the data of a Secret in the workspace. Errors never contain that data.
	Secret(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (map[string][]byte, error)
}

// locations implements Storage with a directory and with S3.
type locations struct {
	directory string
	// quota is Config.WorkspaceMaxBytes.
	quota int64
	// s3Config is Config.S3Config. It is read for each task, so that new keys apply without a restart.
	s3Config string
	secrets  Secrets
	// passwords returns the default passwords of a workspace.
	passwords func(ctx context.Context, workspace string) ([]string, error)
	dialer    pdsnet.Dialer
	buckets   *lru.Cache // settings → storage.Backend
}

// settings is the content of a Secret.
type settings struct {
	password, url, accessKeyID, secretAccessKey, region, ca string
	// trusted means that the operator has chosen the url, so its address can be private.
	trusted bool
}

// Locate implements Storage.
func (l *locations) Locate(ctx context.Context, workspace string, secret *v1alpha1.SecretReference) (storage.Backend, []string, error) {
	var s settings
	var passwords []string
	var err error
	if secret == nil {
		passwords, err = l.passwords(ctx, workspace)
	} else {
		s, err = l.read(ctx, workspace, *secret)
		passwords = []string{s.password}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", storage.ErrUnavailable, err)
	}
	if s.url != "" {
		bucket, err := l.bucket(s)
		return bucket, passwords, err
	}
	location, err := l.defaultLocation(workspace)
	if err == nil && l.quota > 0 && workspace != framework.DefaultWorkspace {
		location = storage.Quota(location, l.quota)
	}
	return location, passwords, err
}

// directoryLost implements Environment.DirectoryLost. Each imported key adds a default password.
func (l *locations) directoryLost(ctx context.Context, workspace string) (bool, error) {
	passwords, err := l.passwords(ctx, workspace)
	if err != nil || len(passwords) < 2 {
		return false, err
	}
	return l.isEmpty(ctx, workspace)
}

// directoryEmptied implements Environment.DirectoryEmptied, given the ComputeContracts of all workspaces.
func (l *locations) directoryEmptied(ctx context.Context, workspace string, contracts []any) (bool, error) {
	var repositories []string
	for _, o := range contracts {
		c := o.(*v1alpha1.ComputeContract)
		if framework.WorkspaceOf(c) != workspace || !compute.DeclaresData(c) || compute.Ended(c) {
			continue
		}
		if c.Spec.Backup.SecretRef == nil && len(compute.Data(c).Backups) > 0 {
			repositories = append(repositories, c.Spec.Backup.Repository)
		}
	}
	switch {
	case len(repositories) == 0:
		return false, nil
	case l.s3Config != "": // The bucket can have repositories although the directory is gone, or the reverse.
		return l.lacksAny(ctx, workspace, repositories)
	}
	return l.isEmpty(ctx, workspace)
}

// isEmpty reports whether a workspace's default location is missing or has no entries.
func (l *locations) isEmpty(ctx context.Context, workspace string) (bool, error) {
	if l.s3Config != "" {
		location, err := l.defaultLocation(workspace)
		if err != nil {
			return false, err
		}
		found, err := repository.List(ctx, location, repositoryDepth)
		return len(found) == 0, err
	}
	entries, err := os.ReadDir(filepath.Join(l.directory, url.PathEscape(workspace)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return len(entries) == 0, nil
}

// read returns the settings in a Secret. An unknown key is an error, because a misspelled url would
// otherwise select the directory.
func (l *locations) read(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (settings, error) {
	if l.secrets == nil {
		return settings{}, errors.New("this installation has no source of Secrets; remove secretRef from spec.backups")
	}
	data, err := l.secrets.Secret(ctx, workspace, ref)
	if err != nil {
		return settings{}, err
	}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if !slices.Contains(secretKeys, key) {
			return settings{}, fmt.Errorf("the Secret has the unknown key %.64q; use only %s", key, strings.Join(secretKeys, ", "))
		}
	}
	// Editors and echo add a newline. Restic also ignores white space around a password in a file.
	value := func(key string) string { return strings.TrimSpace(string(data[key])) }
	required := []string{keyPassword}
	if len(data) > 1 {
		required = append(required, keyURL, keyAccessKeyID, keySecretAccessKey)
	}
	for _, key := range required {
		if value(key) == "" {
			return settings{}, fmt.Errorf("the key %s is missing or empty; the Secret needs %s, and for S3 also %s, %s and %s", key, keyPassword, keyURL, keyAccessKeyID, keySecretAccessKey)
		}
	}
	return settings{value(keyPassword), value(keyURL), value(keyAccessKeyID), value(keySecretAccessKey), value(keyRegion), value(keyCA), false}, nil
}

// PasswordIn returns the password in a Secret's data, or nil if the Secret cannot describe a backup storage.
func PasswordIn(data map[string][]byte) []byte {
	for key := range data {
		if !slices.Contains(secretKeys, key) {
			return nil
		}
	}
	return data[keyPassword]
}

func (l *locations) bucket(s settings) (storage.Backend, error) {
	s.password = ""
	if found, ok := l.buckets.Get(s); ok {
		return found.(storage.Backend), nil
	}
	bucket, err := l.newBucket(s)
	if err == nil {
		l.buckets.Add(s, bucket)
	}
	return bucket, err
}

func (l *locations) newBucket(s settings) (storage.Backend, error) {
	config := storage.S3Config{URL: s.url, AccessKeyID: s.accessKeyID, SecretAccessKey: s.secretAccessKey, Region: s.region, Dial: l.dial}
	if s.trusted {
		config.Dial = pdsnet.NewDialer(true).DialContext
	}
	if s.ca != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(s.ca)) {
			return nil, fmt.Errorf("%w: the key %s contains no certificate in PEM format", storage.ErrInvalidLocation, keyCA)
		}
	}
	return storage.NewS3(config)
}

func (l *locations) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := l.dialer.DialContext(ctx, network, address)
	if errors.Is(err, pdsnet.ErrAddressRefused) {
		// The original error names the resolved address, which would reveal the operator's network.
		return nil, fmt.Errorf("%w: the url does not have a public address; an administrator can allow it with --allow-private-backup-storage", pdsnet.ErrAddressRefused)
	}
	return conn, err
}
