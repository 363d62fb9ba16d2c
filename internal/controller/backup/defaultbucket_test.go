package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// addDefaultBucket configures a bucket, and replaces its client with storage in memory.
func addDefaultBucket(t *testing.T, l *locations) *teststorage.Memory {
	t.Helper()
	l.s3Config = t.TempDir()
	for key, value := range map[string]string{keyURL: "https://s3.invalid/bucket\n", keyAccessKeyID: "id", keySecretAccessKey: "confidential", "..data": ""} {
		require.NoError(t, os.WriteFile(filepath.Join(l.s3Config, key), []byte(value), 0o600))
	}
	s, err := readS3Config(l.s3Config)
	require.NoError(t, err)
	bucket := teststorage.NewMemory()
	l.buckets.Add(s, bucket)
	return bucket
}

// An installation with backups gets a bucket. A deployment that is created again must receive its data
// from the directory, or wait if the directory is gone. A new repository must go to the bucket.
func TestDefaultBucketGivesNoEmptyGuest(t *testing.T) {
	w, l := newWorld(t), newLocations(t.TempDir(), nil)
	locate := func() {
		w.storage.Backend, _, w.storage.Err = l.Locate(t.Context(), framework.DefaultWorkspace, nil)
	}
	locate()
	w.serve("first", "rows")
	delete(w.contracts, "first")

	bucket := addDefaultBucket(t, l)
	locate()
	again := w.rent("again")
	w.serve("new", "other rows", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "new/db" })
	require.Equal(t, "rows", again.Files[dataPath])
	require.Contains(t, bucket.Files(), "default/new/db/config")
	require.NotContains(t, bucket.Files(), "default/shop/db/config")
	files, err := w.storage.Backend.List(t.Context(), ".")
	require.NoError(t, err)
	var names []string
	for _, f := range files {
		names = append(names, f.Name)
	}
	require.Subset(t, names, []string{"new/db/config", "shop/db/config"})

	for dir, want := range map[string]bool{l.directory: false, t.TempDir(): true, "": true} {
		l.directory = dir
		emptied, err := l.directoryEmptied(t.Context(), framework.DefaultWorkspace, []any{w.get("new"), w.get("again")})
		require.NoError(t, err)
		require.Equal(t, want, emptied, "the directory %q", dir)
	}
	l.directory = filepath.Join(t.TempDir(), "unmounted")
	locate()
	w.create("waiting")
	w.settle()
	w.want("waiting", restored, v1alpha1.ReasonStorageUnavailable)
}

func TestDefaultBucketSeparatesWorkspaces(t *testing.T) {
	l := newLocations("", secret{keyPassword: "own"})
	bucket := addDefaultBucket(t, l)
	location, _, err := l.Locate(t.Context(), "a/b", secretRef)
	require.NoError(t, err)
	require.NoError(t, location.Save(t.Context(), "web/db/config", nil))
	require.Contains(t, bucket.Files(), "a%2Fb/web/db/config")
	for workspace, want := range map[string]bool{"a/b": false, "a": true} {
		empty, err := l.isEmpty(t.Context(), workspace)
		require.NoError(t, err)
		require.Equal(t, want, empty, workspace)
	}
}

func TestWrongDefaultBucketNeverSelectsTheDirectory(t *testing.T) {
	for want, file := range map[string][2]string{
		"url is missing or empty":     {keyURL, ""},
		`the unknown file "password"`: {keyPassword, "confidential"},
		"must start with https://":    {keyURL, "bucket"},
	} {
		l := newLocations(t.TempDir(), nil)
		addDefaultBucket(t, l)
		require.NoError(t, os.WriteFile(filepath.Join(l.s3Config, file[0]), []byte(file[1]), 0o600))
		_, _, err := l.Locate(t.Context(), "default", nil)
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, storage.ErrInvalidLocation)
		require.NotContains(t, err.Error(), "confidential")
	}
}
