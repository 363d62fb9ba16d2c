//go:build e2e

package guests

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// plugin is kubectl with its plugin `kubectl infra`.
func plugin(t *testing.T, k *testkubectl.Kubectl) *testkubectl.Kubectl {
	t.Helper()
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return k.With("PATH=" + filepath.Join(root, "bin") + ":" + os.Getenv("PATH"))
}

// editor is that of a user of the test's own, who has the cluster's role edit.
func editor(t *testing.T) *testkubectl.Kubectl {
	t.Helper()
	user := harness.Name(t)
	plane.Kubectl(t).Run(t, "create", "clusterrolebinding", user, "--clusterrole=edit", "--user="+user)
	return plugin(t, plane.KubectlAs(t, user))
}

func deployments() hosting.ManagedDeploymentInterface {
	return plane.Admin().Hosting.HostingV1alpha1().ManagedDeployments()
}

// contract waits until the ComputeContract of an Infra's contract is as it should be.
func contract(t *testing.T, infra, name string, ask func(*v1alpha1.ComputeContract) error) *v1alpha1.ComputeContract {
	t.Helper()
	return harness.Await(t, plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts().Watch, "infra-"+infra+"-"+name, ask)
}

// held is a ComputeContract once it has its guest.
func held(t *testing.T, infra, name string) *v1alpha1.ComputeContract {
	t.Helper()
	return contract(t, infra, name, inPhase(v1alpha1.ComputeHeld))
}

func inPhase(want v1alpha1.ComputeContractPhase) func(*v1alpha1.ComputeContract) error {
	return func(c *v1alpha1.ComputeContract) error {
		if c.Status.Phase != want {
			return fmt.Errorf("it is %s (%s), not %s", c.Status.Phase, c.Status.Message, want)
		}
		return nil
	}
}

// identity by which the provider knows the guest of a contract.
func identity(c *v1alpha1.ComputeContract) string { return market.BidKey(c.Status.Attempt.RFP.URI) }

// deployment waits until what is hosted for a contract is as it should be.
func deployment(t *testing.T, c *v1alpha1.ComputeContract, ask func(*hostingv1alpha1.ManagedDeployment) error) *hostingv1alpha1.ManagedDeployment {
	t.Helper()
	return harness.Await(t, deployments().Watch, identity(c), ask)
}

// guestProcesses are those that run a guest of an identity on this machine.
func guestProcesses(t *testing.T, identity string) (all []string) {
	t.Helper()
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	of := "\x00sandbox\x00--dir\x00" + filepath.Join(guestsDir(), "deployments", "default", identity) + "/"
	for _, path := range lines {
		if line, err := os.ReadFile(path); err == nil && strings.Contains(string(line), of) { // else it has ended
			all = append(all, path)
		}
	}
	return all
}

// noGuest waits until nothing of a contract's guest is left with its provider.
func noGuest(t *testing.T, c *v1alpha1.ComputeContract) {
	t.Helper()
	gone(t, func(ctx context.Context) error {
		_, err := deployments().Get(ctx, identity(c), metav1.GetOptions{})
		return err
	})
	if left := guestProcesses(t, identity(c)); len(left) > 0 {
		t.Errorf("the guest of %s still runs: %v", c.Name, left)
	}
}

// gone waits until a GET finds nothing.
func gone(t *testing.T, get func(context.Context) error) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error { return harness.IsGone(get(ctx)) })
}

// inRecord waits until a record's status tells a contract's phase, and who has won it.
func inRecord(t *testing.T, rkey, phase, winner string) {
	t.Helper()
	alice := plane.Account(t, asking)
	harness.Eventually(t, func(ctx context.Context) error {
		r, err := alice.Get(ctx, harness.InfraCollection, rkey)
		if err != nil {
			return err
		}
		if r == nil {
			return errors.New("there is no record")
		}
		status, _ := r.Value["status"].(map[string]any)
		list, _ := status["contracts"].([]any)
		for _, e := range list {
			if c, _ := e.(map[string]any); c["phase"] == phase && c["winner"] == winner {
				return nil
			}
		}
		return fmt.Errorf("status of the record: %v", status)
	})
}
