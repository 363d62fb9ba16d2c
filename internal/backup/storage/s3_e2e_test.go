//go:build e2e && linux

package storage

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestSeaweedFS(t *testing.T) {
	server := tests3.Start(t)
	valid := S3Config{URL: server.URL() + "/a prefix", AccessKeyID: tests3.AccessKeyID, SecretAccessKey: tests3.SecretAccessKey + "\n", Dial: dialLoopback}
	b := mustS3(t, valid)

	t.Run("contract", func(t *testing.T) { testBackend(t, b) })

	t.Run("a list has several pages", func(t *testing.T) {
		var group errgroup.Group
		group.SetLimit(2)
		for i := range 1100 {
			group.Go(func() error { return b.Save(t.Context(), fmt.Sprintf("many/%02d/%d", i%30, i), nil) })
		}
		require.NoError(t, group.Wait())
		files, err := b.List(t.Context(), "many")
		require.NoError(t, err)
		require.Len(t, files, 1100)
		require.False(t, files[0].ModTime.IsZero())
	})

	for _, region := range []string{"", "us-east-1"} {
		for name, tc := range map[string]struct {
			change func(*S3Config)
			want   string
		}{
			"wrong secret":   {func(c *S3Config) { c.SecretAccessKey = testSecret }, "check the keys"},
			"wrong key ID":   {func(c *S3Config) { c.AccessKeyID = testKeyID }, "check the keys"},
			"missing bucket": {func(c *S3Config) { c.URL = server.Endpoint + "/missing" }, `create the bucket "missing"`},
		} {
			t.Run(name+" in region "+region, func(t *testing.T) {
				c := valid
				c.Region = region
				tc.change(&c)
				b := mustS3(t, c)
				// Save is not tried, because SeaweedFS creates a missing bucket for it. A repository always reads first.
				_, loadErr := b.Load(t.Context(), "config", 0, 10)
				_, listErr := b.List(t.Context(), "snapshots")
				for _, err := range []error{loadErr, listErr, b.Create(t.Context(), "config", []byte("a"))} {
					require.ErrorIs(t, err, ErrUnavailable)
					require.ErrorContains(t, err, tc.want)
					require.NotContains(t, err.Error(), c.AccessKeyID)
					require.NotContains(t, err.Error(), c.SecretAccessKey)
				}
			})
		}
	}

	require.NoError(t, b.Save(t.Context(), "kept", []byte("text")))
	server.Stop()
	requireAllFail(t.Context(), t, b, ErrUnavailable)
	server.Resume(t)
	testwait.Until(t, "the file is readable after the outage", func() error {
		data, err := b.Load(t.Context(), "kept", 0, 10)
		require.NotErrorIs(t, err, ErrNotFound)
		if err == nil {
			require.Equal(t, "text", string(data))
		}
		return err
	})
}
