package backup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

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

// CheckS3Config checks that the bucket of Config.S3Config can be listed, and returns its URL.
func CheckS3Config(ctx context.Context, dir string) (string, error) {
	s, err := readS3Config(dir)
	if err != nil {
		return "", err
	}
	bucket, err := new(locations).newBucket(s)
	if err != nil {
		return "", err
	}
	_, err = bucket.List(ctx, ".check")
	return s.url, err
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
