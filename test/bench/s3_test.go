//go:build linux

package bench

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkS3 counts the bytes that the requester downloads from its default bucket.
func BenchmarkS3(b *testing.B) {
	const dirs, filesPerDir, fileSize, budget = 20, 100, 16 << 10, 20_000
	var downloads downloadMeter
	listener, config := listenLocal(b), b.TempDir()
	b.Cleanup(func() { _ = listener.Close() })
	go downloads.serve(listener, tests3.Start(b).DirectAddress)
	for key, value := range map[string]string{
		"url": "http://" + listener.Addr().String() + "/" + tests3.Bucket, "accessKeyID": tests3.AccessKeyID, "secretAccessKey": tests3.SecretAccessKey,
	} {
		require.NoError(b, os.WriteFile(filepath.Join(config, key), []byte(value), 0o600))
	}
	s := startBackupSetup(b, "--backup-s3-config", config)
	var unchanged, restore int64
	s.guestLink.unlimited(func() {
		g := s.rent(b, "bucket")
		g.fill(b, dirs, filesPerDir, fileSize)
		require.NoError(b, g.backUp(b.Context()))
		for range 8 {
			g.run(b, fmt.Sprintf("for f in $(find . -type f | shuf -n 200); do head -c %d /dev/urandom >$f; done", fileSize))
			require.NoError(b, g.backUp(b.Context()))
		}
		// Each backup verifies the metadata that its predecessor has written.
		first := downloads.during(func() { require.NoError(b, g.backUp(b.Context())) })
		b.Logf("The first unchanged backup downloads %d bytes, and leaves %d snapshots.", first, len(g.contract.Status.Data.Backups))
		unchanged = downloads.during(func() { require.NoError(b, g.backUp(b.Context())) })

		digest, infras := g.run(b, digestScript), s.requester.client.SocialwebV1alpha1().Infras()
		require.NoError(b, infras.Delete(b.Context(), g.infra, metav1.DeleteOptions{}))
		testwait.Within(b, dataTimeout, "the deletion", func() error {
			list, err := infras.List(b.Context(), metav1.ListOptions{})
			if err == nil && len(list.Items) > 0 {
				return fmt.Errorf("the Infra has the phase %s", list.Items[0].Status.Phase)
			}
			return err
		})
		restore = downloads.during(func() { g = s.rent(b, g.infra) })
		require.Equal(b, digest, g.run(b, digestScript), "the digest of the restored files")
	})
	const size = dirs * filesPerDir * fileSize
	for _, r := range []measure.Row{{
		What: "S3 download of an unchanged backup", Ours: byteSize(unchanged), Theirs: "the budget: " + byteSize(budget),
		Ratio: float64(unchanged) / budget, Goal: "≤ 1", Where: "the lists of the repository's files, which reveal missing and changed files",
	}, {
		What: "S3 download of a restore after eight incremental backups", Ours: byteSize(restore), Theirs: "the data: " + byteSize(size),
		Ratio: float64(restore) / size, Goal: "≤ 1.2", Where: "the chunks, the index, the trees and the HTTP headers",
	}} {
		backupRows = append(backupRows, r)
		r.Log(b)
	}
}

// downloadMeter forwards TCP connections, and counts the bytes that the target sends.
type downloadMeter struct{ bytes atomic.Int64 }

func (m *downloadMeter) Write(p []byte) (int, error) {
	m.bytes.Add(int64(len(p)))
	return len(p), nil
}

func (m *downloadMeter) during(f func()) int64 {
	m.bytes.Store(0)
	f()
	return m.bytes.Load()
}

func (m *downloadMeter) serve(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer near.Close() //nolint:errcheck // the target has ended the connection
			far, err := net.Dial("tcp", target)
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(far, near)
				_ = far.Close()
			}()
			_, _ = io.Copy(near, io.TeeReader(far, m))
		}()
	}
}
