package main

import (
	"bufio"
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
)

func TestControllerRunsManagedDeployments(t *testing.T) {
	dir, agent := t.TempDir(), program(t, "infra-guest")
	server := exec.CommandContext(t.Context(), program(t, "infra-apiserver"), "dev", "--data-dir", dir, "--secure-port=0", "--pds-port=0")
	output, err := server.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // The canceled test context kills the server.
	for lines := bufio.NewScanner(output); !strings.HasPrefix(lines.Text(), "ready"); {
		require.True(t, lines.Scan(), "the dev server has exited")
	}
	kubeconfig := filepath.Join(dir, "admin.kubeconfig")
	t.Setenv("KUBECONFIG", kubeconfig)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- run(ctx, filepath.Join(dir, "example"), agent) }()

	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(t, err)
	deployments := versioned.NewForConfigOrDie(config).HostingV1alpha1().ManagedDeployments()
	_, err = deployments.Create(ctx, &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec:       v1alpha1.ManagedDeploymentSpec{Tenant: "did:web:example.com", Provider: "example", Identity: "web", Workloads: []v1alpha1.Workload{{Name: "main"}}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		d, err := deployments.Get(ctx, "web", metav1.GetOptions{})
		return err == nil && d.Status.Phase == v1alpha1.DeploymentReady
	}, 2*time.Minute, 50*time.Millisecond)

	require.NoError(t, deployments.Delete(ctx, "web", metav1.DeleteOptions{}))
	require.Eventually(t, func() bool {
		_, err := deployments.Get(ctx, "web", metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	}, 2*time.Minute, 50*time.Millisecond)
	stop()
	require.NoError(t, <-stopped)
}
