//go:build e2e

package container_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// bin returns the path of a build output.
func bin(name string) string {
	path, _ := filepath.Abs("../../../bin/" + name) // the first use reports a wrong path
	return path
}

// source returns the reference to an image file, and the file's checksum.
func source(t *testing.T, path string) (reference, digest string) {
	t.Helper()
	output, err := exec.Command("sha256sum", path).Output()
	require.NoError(t, err)
	digest = strings.Fields(string(output))[0]
	return "file://" + path + "#sha256=" + digest, digest
}

// debian is the imported test image, which all tests share.
var debian struct {
	sync.Once
	source, file string
}

func TestMain(m *testing.M) {
	m.Run()
	if debian.file != "" {
		_ = os.RemoveAll(filepath.Dir(debian.file))
	}
}

// workload returns a workload that boots Debian. It puts the image into the cache of the provider in dir,
// because the conformance suite does not wait for a download.
func workload(t *testing.T, dir string) v1alpha1.Workload {
	t.Helper()
	debian.Do(func() {
		shared, err := os.MkdirTemp("", "container-image-") //nolint:usetesting // later tests use it too
		require.NoError(t, err)
		var digest string
		debian.source, digest = source(t, bin("machine/cloud.qcow2"))
		debian.file = filepath.Join(shared, digest+".ext4")
		require.NoError(t, exec.Command("cp", bin("machine/cloud.qcow2"), debian.file).Run())
		output, err := exec.Command(bin("infra-container"), "--agent", bin("infra-guest"), "--import", debian.file).CombinedOutput()
		require.NoError(t, err, "%s", output)
	})
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "images"), 0o700))
	require.NoError(t, os.Symlink(debian.file, filepath.Join(dir, "images", filepath.Base(debian.file))))
	return v1alpha1.Workload{Image: debian.source, Memory: new(resource.MustParse("256Mi")), Storage: new(resource.MustParse("2Gi"))}
}

// start creates a provider for the guests in dir. The guests stop when the provider is closed.
func start(t *testing.T, dir string, change ...func(*machinehost.Config)) *supervisor.Provider {
	t.Helper()
	c := machinehost.Config{Config: supervisor.Config{Dir: dir, Agent: bin("infra-guest"), StopGuestsOnExit: true}, Limits: machinehost.DefaultLimits()}
	for _, f := range change {
		f(&c)
	}
	p, err := container.New(c)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Close()) })
	return p
}

func harness(t *testing.T) providertest.Harness {
	t.Helper()
	dir := t.TempDir()
	return testmachine.Harness(t, dir, workload(t, dir), func(step func(string)) provider.Provider {
		return start(t, dir, func(c *machinehost.Config) { c.Step = step })
	})
}

func TestContract(t *testing.T) { providertest.Run(t, harness) }

// The crash tests are skipped, because package supervisor runs them on the same code.
func TestKeepContract(t *testing.T) {
	providertest.RunKeep(t, func(t *testing.T) providertest.Harness {
		h := harness(t)
		h.Interrupt = nil
		return h
	})
}
