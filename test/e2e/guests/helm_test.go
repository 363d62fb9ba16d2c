//go:build e2e && helm

package guests

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

const chart = "testdata/chart"

// release is a Helm release of the chart. The chart creates a deployment with the same name as the
// Helm release.
type release struct {
	t         *testing.T
	name      string
	directory string
	config    string
}

func newRelease(t *testing.T) release {
	t.Helper()
	install(t)
	return release{t, harness.Name(t), t.TempDir(), plane.Kubeconfig(t, plane.Config())}
}

// helm runs a Helm command on the release with --wait. The returned error contains the command's
// output.
func (r release) helm(command string, args ...string) error {
	args = append([]string{command, r.name, "--wait", "--timeout=5m", "--kubeconfig=" + r.config}, args...)
	cmd := exec.CommandContext(r.t.Context(), "../../../bin/helm", args...)
	cmd.Env = []string{"HOME=" + r.directory}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("helm %s: %w: %s", command, err, out)
	}
	return nil
}

func (r release) succeeds(command string, args ...string) {
	r.t.Helper()
	if err := r.helm(command, args...); err != nil {
		r.t.Fatal(err)
	}
}

// fails runs a Helm command, and checks that the command reports the status Failed with the given
// cause. If the command only times out, the test fails.
func (r release) fails(cause, command string, args ...string) {
	r.t.Helper()
	err := r.helm(command, args...)
	if err == nil || !strings.Contains(err.Error(), "status: Failed") || !strings.Contains(err.Error(), cause) {
		r.t.Fatalf("helm %s returned %v, want the status Failed with the cause %q", command, err, cause)
	}
	r.t.Log(err)
}

// userData returns the flag that sets the user data to a shell script.
func (r release) userData(script string) string {
	path := filepath.Join(r.directory, "user-data")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return "--set-file=userData=" + path
}

func (r release) ssh(command string) string {
	r.t.Helper()
	return strings.TrimSpace(plugin(r.t, plane.Kubectl(r.t)).Run(r.t, "infra", "ssh", r.name, "web", "--", command))
}

func TestHelmInstallUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	r := newRelease(t)

	// The user data runs until the test creates a file in the guest.
	script := r.userData("until [ -e /root/proceed ]; do sleep 0.2; done; echo finished > /root/result")
	installed := make(chan error, 1)
	go func() { installed <- r.helm("install", chart, script) }()
	harness.Eventually(t, func(ctx context.Context) error {
		o, err := plane.Admin().Infra.SocialwebV1alpha1().Infras().Get(ctx, r.name, metav1.GetOptions{})
		if err == nil && !meta.IsStatusConditionTrue(o.Status.Conditions, v1alpha1.ConditionReady) {
			return fmt.Errorf("conditions = %v, want Ready while the user data runs", o.Status.Conditions)
		}
		return err
	})
	r.ssh("echo precious > /root/data")
	select {
	case err := <-installed:
		t.Fatalf("helm install returned %v while the user data was running", err)
	default:
	}
	r.ssh("touch /root/proceed")
	if err := <-installed; err != nil {
		t.Fatal(err)
	}
	first := held(t, r.name, "web")
	sameGuest := func(when string) {
		t.Helper()
		if got := r.ssh("cat /root/result /root/data"); got != "finished\nprecious" {
			t.Errorf("%s, the guest's files contain %q, want the user data's result and the test's data", when, got)
		}
		if now := held(t, r.name, "web"); now.UID != first.UID || now.Spec.Release {
			t.Errorf("%s, the ComputeContract is %+v, want the first one, unreleased", when, now)
		}
	}
	sameGuest("after the installation")

	r.fails(`has no image "unknown"`, "upgrade", chart, script, "--set=image=unknown")
	sameGuest("after the failed upgrade")

	r.succeeds("rollback", "1")
	sameGuest("after the rollback")

	r.succeeds("uninstall")
	noGuest(t, first)
}

func TestHelmReportsFailedUserData(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.fails("the user data was not applied", "install", chart, r.userData("exit 3"))
	if got := plane.Kubectl(t).Run(t, "get", "infra", r.name); !strings.Contains(got, "Deployed,UserDataFailed") {
		t.Errorf("kubectl get printed %q, want the phase Deployed,UserDataFailed", got)
	}

	r.succeeds("upgrade", chart, r.userData("echo corrected > /root/result"))
	if got := r.ssh("cat /root/result"); got != "corrected" {
		t.Errorf("after the upgrade, the guest's result is %q, want corrected", got)
	}
	r.succeeds("uninstall")
}

func TestHelmWaitsForAJob(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	args := []string{chart, "--set=kind=EphemeralInfra", r.userData("until test -e /root/done; do sleep 0.1; done; poweroff")}
	installed := make(chan error, 1)
	go func() { installed <- r.helm("install", args...) }()
	k, job := plugin(t, plane.Kubectl(t)), "ephemeralinfra/"+r.name
	k.Run(t, "wait", job, "--for=create", "--for=jsonpath={.status.phase}=Deployed", "--timeout=3m")
	k.Run(t, "infra", "ssh", job, "web", "--", "true")
	require.Empty(t, installed, "helm install has returned while the job is running")
	k.Do(t, "", "infra", "ssh", job, "web", "--", "touch /root/done") // The power-off can end the session.
	require.NoError(t, <-installed)
	k.Run(t, "wait", job, "--for=jsonpath={.status.endReason}=Complete", "--timeout=3m")
	r.succeeds("upgrade", args...) // A finished job is healthy.
	r.succeeds("uninstall")
}

// One release contains an Infra, the Secret of its backups and the Role for that Secret. Helm deletes
// the Infra last, but no write may be lost. The test restarts the requester, so it runs alone.
func TestHelmUninstallKeepsTheLastWrite(t *testing.T) {
	const chart = "testdata/backups"
	r, k := newRelease(t), plugin(t, plane.Kubectl(t))
	r.succeeds("install", chart)
	r.ssh("mkdir -p /srv/notes; echo first >/srv/notes/log")
	k.Run(t, "infra", "backup", r.name, "web")
	r.ssh("echo second >>/srv/notes/log")
	r.succeeds("uninstall")
	r.succeeds("install", chart)
	require.Equal(t, "first\nsecond", r.ssh("cat /srv/notes/log"))

	// After a restart, the deletion reports the Secret, and continues when the Secret is back.
	r.ssh("echo third >>/srv/notes/log")
	k.Run(t, "delete", "secret", r.name)
	installations.requester.Kill(t)
	k.Run(t, "delete", "infra", r.name, "--wait=false")
	installations.requester.Start(t)
	harness.Await(t, plane.Admin().Infra.SocialwebV1alpha1().Infras().Watch, r.name, func(o *v1alpha1.Infra) error {
		if got := fmt.Sprint(o.Status.Conditions); !strings.Contains(got, "cannot use the Secret "+r.name) {
			return fmt.Errorf("conditions = %s, want the missing Secret", got)
		}
		return nil
	})
	k.Run(t, "create", "secret", "generic", r.name, "--from-literal=password=correct horse")
	k.Run(t, "wait", "--for=delete", "infra/"+r.name, "--timeout=3m")
	r.succeeds("upgrade", chart)
	require.Equal(t, "first\nsecond\nthird", r.ssh("cat /srv/notes/log"))
	r.succeeds("uninstall")
}

func TestHelmWaitsForChecks(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	installed := make(chan error, 1)
	go func() { installed <- r.helm("install", chart, "--set=check={test,-e,/root/up}") }()
	harness.Eventually(t, func(ctx context.Context) error {
		o, err := plane.Admin().Infra.SocialwebV1alpha1().Infras().Get(ctx, r.name, metav1.GetOptions{})
		if err == nil && !strings.Contains(fmt.Sprint(o.Status.Conditions), "exit code 1") {
			return fmt.Errorf("conditions = %v, want the failing check", o.Status.Conditions)
		}
		return err
	})
	r.ssh("true")
	select {
	case err := <-installed:
		t.Fatalf("helm install returned %v while the check was failing", err)
	default:
	}
	r.ssh("touch /root/up")
	if err := <-installed; err != nil {
		t.Fatal(err)
	}
	r.succeeds("uninstall")
}
