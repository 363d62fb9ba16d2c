//go:build linux

// Package tests3 runs SeaweedFS as a real S3 server on loopback, behind a proxy that delays each request.
// It requires bin/weed, which `make bin/weed` installs.
package tests3

import (
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// The server has one bucket and one pair of keys.
const (
	Bucket          = "backups"
	AccessKeyID     = "test-access-key-id"
	SecretAccessKey = "test-secret-access-key"
)

// Server is a SeaweedFS process, which stops when the test ends.
type Server struct {
	*Proxy
	// Endpoint is the URL of the proxy, in the form http://127.0.0.1:PORT.
	Endpoint string
	// DirectAddress reaches SeaweedFS without the proxy, and has the form 127.0.0.1:PORT.
	DirectAddress string

	dir  string
	args []string
	cmd  *exec.Cmd
}

// Start starts a server, and returns when its bucket accepts writes.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{dir: t.TempDir()}
	identities := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","List","Write"]}]}`,
		AccessKeyID, SecretAccessKey)
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "s3.json"), []byte(identities), 0o600))
	s.args = []string{
		"-logtostderr", "server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=256", "-volume.max=64", "-volume.minFreeSpace=0",
		"-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
	}
	for _, flag := range []string{
		"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port", "s3.port.grpc",
	} {
		address, err := testport.Free()
		require.NoError(t, err)
		_, port, err := net.SplitHostPort(address)
		require.NoError(t, err)
		s.args = append(s.args, "-"+flag+"="+port)
		if flag == "s3.port" {
			s.DirectAddress = address
		}
	}
	s.Proxy = newProxy(t, s.DirectAddress)
	front := httptest.NewServer(s.Proxy)
	t.Cleanup(front.Close)
	s.Endpoint = front.URL
	t.Cleanup(func() {
		s.Stop()
		if log, err := os.ReadFile(filepath.Join(s.dir, "log")); err == nil && t.Failed() {
			t.Logf("The log of SeaweedFS ends with:\n%s", log[max(0, len(log)-4000):])
		}
	})
	s.Resume(t)
	return s
}

// URL returns the address of the bucket.
func (s *Server) URL() string { return s.Endpoint + "/" + Bucket }

// Env returns the variables that give restic the keys.
func (*Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + SecretAccessKey}
}

// Stop kills the server, and keeps its data.
func (s *Server) Stop() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
		s.cmd = nil
	}
}

// Resume starts a stopped server at the same address.
func (s *Server) Resume(t testing.TB) {
	t.Helper()
	log, err := os.Create(filepath.Join(s.dir, "log"))
	require.NoError(t, err)
	defer func() { _ = log.Close() }()
	_, source, _, _ := runtime.Caller(0)
	cmd := exec.Command(filepath.Join(filepath.Dir(source), "..", "..", "..", "bin", "weed"), s.args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, []string{"HOME=" + s.dir, "TMPDIR=" + s.dir}, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, cmd.Start(), "run make bin/weed")
	s.cmd = cmd

	client, err := minio.New(s.DirectAddress, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKeyID, SecretAccessKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	require.NoError(t, err)
	testwait.Within(t, 2*time.Minute, "SeaweedFS accepts a write", func() error {
		exists, err := client.BucketExists(t.Context(), Bucket)
		if err == nil && !exists {
			err = client.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{})
		}
		if err == nil {
			_, err = client.PutObject(t.Context(), Bucket, ".ready", strings.NewReader("ready"), 5, minio.PutObjectOptions{})
		}
		return err
	})
}
