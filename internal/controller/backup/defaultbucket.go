package backup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// defaultLocation returns the location of the contracts whose Secret names none. If the installation
// has a bucket, the directory keeps only the repositories that it already contains.
func (l *locations) defaultLocation(workspace string) (storage.Backend, error) {
	// The escaped name is one path element. The backend refuses the elements "." and "..".
	name := url.PathEscape(workspace)
	directory := storage.Sub(storage.NewDirectory(l.directory), name)
	switch {
	case l.s3Config == "" && l.directory == "":
		return nil, fmt.Errorf("%w: the controller has no --backup-dir or --backup-s3-config (Helm: backups.enabled or backups.s3SecretName); "+
			"ask your administrator for one, or name a Secret with an S3 url in spec.backups", storage.ErrInvalidLocation)
	case l.s3Config == "":
		return directory, nil
	}
	s, err := readS3Config(l.s3Config)
	var bucket storage.Backend
	if err == nil {
		bucket, err = l.bucket(s)
	}
	if err != nil { // The error must not wrap ErrInvalidLocation, which means that there is no default location.
		return nil, fmt.Errorf("%w: an administrator must correct the default bucket: %s", storage.ErrUnavailable, err.Error())
	}
	if l.directory == "" {
		return storage.Sub(bucket, name), nil
	}
	return storage.Split(directory, storage.Sub(bucket, name)), nil
}

// readS3Config reads a directory with one file for each key, such as a mounted Secret.
func readS3Config(dir string) (settings, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return settings{}, err
	}
	s := settings{trusted: true}
	fields := map[string]*string{keyURL: &s.url, keyAccessKeyID: &s.accessKeyID, keySecretAccessKey: &s.secretAccessKey, keyRegion: &s.region, keyCA: &s.ca}
	const remedy = "provide only url, accessKeyID and secretAccessKey, and optionally region and ca.crt"
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") { // The kubelet adds such entries.
			continue
		}
		field := fields[entry.Name()]
		if field == nil {
			return settings{}, fmt.Errorf("%s has the unknown file %q; %s", dir, entry.Name(), remedy)
		}
		value, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return settings{}, err
		}
		*field = strings.TrimSpace(string(value))
	}
	for _, key := range []string{keyURL, keyAccessKeyID, keySecretAccessKey} {
		if *fields[key] == "" {
			return settings{}, fmt.Errorf("%s is missing or empty; %s", filepath.Join(dir, key), remedy)
		}
	}
	return s, nil
}

// Bucket describes the default bucket, as the files of Config.S3Config do.
type Bucket struct{ URL, AccessKeyID, SecretAccessKey, Region, CA string }

// ReadBucket reads the directory Config.S3Config.
func ReadBucket(dir string) (Bucket, error) {
	s, err := readS3Config(dir)
	return Bucket{s.url, s.accessKeyID, s.secretAccessKey, s.region, s.ca}, err
}

// Files returns the contents of the directory Config.S3Config. An empty file counts as absent.
func (b Bucket) Files() map[string]string {
	return map[string]string{keyURL: b.URL, keyAccessKeyID: b.AccessKeyID, keySecretAccessKey: b.SecretAccessKey, keyRegion: b.Region, keyCA: b.CA}
}

// Open returns a client for the bucket, without contacting it.
func (b Bucket) Open() (storage.Backend, error) {
	return new(locations).newBucket(settings{url: b.URL, accessKeyID: b.AccessKeyID, secretAccessKey: b.SecretAccessKey, region: b.Region, ca: b.CA, trusted: true})
}

// CheckS3Config checks that the bucket of Config.S3Config can be listed, and returns its URL.
func CheckS3Config(ctx context.Context, dir string) (string, error) {
	b, err := ReadBucket(dir)
	if err != nil {
		return "", err
	}
	bucket, err := b.Open()
	if err != nil {
		return "", err
	}
	_, err = bucket.List(ctx, ".check")
	return b.URL, err
}

// DefaultStorage returns the default location for a process without a controller. Config describes the first arguments.
func DefaultStorage(directory, s3Config string, passwords []string) Storage {
	return &locations{
		directory: directory, s3Config: s3Config, buckets: lru.New(1),
		passwords: func(context.Context, string) ([]string, error) { return passwords, nil },
	}
}

// lacksAny reports whether a workspace's default location lacks one of the repositories.
func (l *locations) lacksAny(ctx context.Context, workspace string, repositories []string) (bool, error) {
	location, err := l.defaultLocation(workspace)
	for i := 0; err == nil && i < len(repositories); i++ {
		_, err = location.Load(ctx, repositories[i]+"/config", 0, 1)
	}
	if errors.Is(err, storage.ErrNotFound) {
		return true, nil
	}
	return false, err
}
