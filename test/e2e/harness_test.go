//go:build e2e

package e2e

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/version"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// Each process is running, writes a log, and has its own process group.
func TestProcesses(t *testing.T) {
	t.Parallel()
	for log, p := range map[string]*testchild.Process{
		"etcd": plane.Etcd, "kube-apiserver": plane.APIServer, "kube-controller-manager": plane.ControllerManager,
	} {
		if pgid, err := syscall.Getpgid(p.PID()); err != nil || pgid != p.PID() {
			t.Errorf("%s: process group = %d, %v; want the process's own ID", log, pgid, err)
		}
		if plane.Log(t, log) == "" {
			t.Errorf("%s logs nothing", log)
		}
	}
	if !strings.Contains(plane.Log(t, plane.Replicas[0].Name), "Serving securely") {
		t.Error("the replica's log lacks the message Serving securely")
	}
}

// The cluster has a Kubernetes version that the Helm chart accepts. `make e2e-oldest-kubernetes`
// runs the tests with the oldest accepted version.
func TestKubernetesVersion(t *testing.T) {
	t.Parallel()
	chart, err := os.ReadFile(plane.Manifest("helm/infra-apiserver/Chart.yaml"))
	require.NoError(t, err)
	claim := regexp.MustCompile(`(?m)^kubeVersion: ">=(\d+\.\d+)\.`).FindSubmatch(chart)
	require.NotNil(t, claim, "Chart.yaml has no minimum kubeVersion")
	info, err := plane.Admin().Core.Discovery().ServerVersion()
	require.NoError(t, err)
	oldest, running := version.MustParseMajorMinor(string(claim[1])), version.MustParseMajorMinor(info.GitVersion)
	require.True(t, running.AtLeast(oldest), "the chart refuses Kubernetes %s", running)
	if os.Getenv(harness.KubernetesDirEnv) != "" {
		require.Equal(t, oldest.String(), running.String(), "OLDEST_KUBE_VERSION in the Makefile must match the chart's kubeVersion")
	}
}
