//go:build e2e && linux

package repository

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
)

// The S3 server is killed during the second backup. The retry and pruning must work, and restic must accept the bucket.
func TestRepositoryOnS3(t *testing.T) {
	server, f := tests3.Start(t), newFixture(t)
	bucket, err := storage.NewS3(storage.S3Config{
		URL: server.URL(), AccessKeyID: tests3.AccessKeyID, SecretAccessKey: tests3.SecretAccessKey, Dial: new(net.Dialer).DialContext,
	})
	require.NoError(t, err)
	backend := storage.Sub(bucket, "web/db")
	r, err := Init(t.Context(), backend, []string{password}, Options{Clock: f.clock})
	require.NoError(t, err)
	content := files{"shared": noise(1, 1000), "a": noise(2, 2*packSize)}
	_, err = backup(t.Context(), r, content, scheduled)
	require.NoError(t, err)

	f.advance(2 * day)
	content["a"] = noise(3, 2*packSize)
	w, err := r.Begin(t.Context(), 0)
	require.NoError(t, err)
	server.Stop()
	_, err = saveFiles(t.Context(), w, content)
	require.ErrorIs(t, err, storage.ErrUnavailable)
	require.ErrorIs(t, w.Close(t.Context()), storage.ErrUnavailable)
	_, err = Init(t.Context(), backend, []string{password}, Options{})
	require.ErrorIs(t, err, storage.ErrUnavailable)

	server.Resume(t)
	s, err := backup(t.Context(), r, content, scheduled)
	require.NoError(t, err)
	require.NoError(t, r.Check(t.Context()))
	require.NoError(t, r.Prune(t.Context(), oneDay))
	size, err := r.Size(t.Context())
	require.NoError(t, err)
	require.Less(t, size, int64(2*packSize+20000))
	requireFiles(t, r, s, content)

	restic := testrestic.Repository{Location: "s3:" + server.URL() + "/web/db", Password: password, Env: server.Env()}
	restic.Run(t, "check", "--read-data")
	requireResticRestores(t, restic, s, content)
}
