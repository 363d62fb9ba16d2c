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

// plugin returns a kubectl that can run `kubectl infra`.
func plugin(t *testing.T, k *testkubectl.Kubectl) *testkubectl.Kubectl {
	t.Helper()
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return k.With("PATH=" + filepath.Join(root, "bin") + ":" + os.Getenv("PATH"))
}

// editor returns a kubectl for a new user who has the cluster's edit role.
func editor(t *testing.T) *testkubectl.Kubectl {
	t.Helper()
	user := harness.Name(t)
	plane.Kubectl(t).Run(t, "create", "clusterrolebinding", user, "--clusterrole=edit", "--user="+user)
	return plugin(t, plane.KubectlAs(t, user))
}

func deployments() hosting.ManagedDeploymentInterface {
	return plane.Admin().Hosting.HostingV1alpha1().ManagedDeployments()
}

// The contract helper finds the ComputeContract for the named contract of an Infra. It waits until
// check returns nil for that ComputeContract.
func contract(t *testing.T, infra, name string, check func(*v1alpha1.ComputeContract) error) *v1alpha1.ComputeContract {
	t.Helper()
	return harness.Await(t, plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts().Watch, "infra-"+infra+"-"+name, check)
}

// held waits until a ComputeContract has its guest, and returns the ComputeContract.
func held(t *testing.T, infra, name string) *v1alpha1.ComputeContract {
	t.Helper()
	return contract(t, infra, name, inPhase(v1alpha1.ComputeHeld))
}

func inPhase(want v1alpha1.ComputeContractPhase) func(*v1alpha1.ComputeContract) error {
	return func(c *v1alpha1.ComputeContract) error {
		if c.Status.Phase != want {
			return fmt.Errorf("phase = %s (%s), want %s", c.Status.Phase, c.Status.Message, want)
		}
		return nil
	}
}

// identity returns the provider's name for a contract's guest.
func identity(c *v1alpha1.ComputeContract) string { return market.BidKey(c.Status.Attempt.RFP.URI) }

// deployment waits until check returns nil for a contract's ManagedDeployment.
func deployment(t *testing.T, c *v1alpha1.ComputeContract, check func(*hostingv1alpha1.ManagedDeployment) error) *hostingv1alpha1.ManagedDeployment {
	t.Helper()
	return harness.Await(t, deployments().Watch, identity(c), check)
}

// guestProcesses returns the /proc paths of the local processes that run a guest.
func guestProcesses(t *testing.T, identity string) (all []string) {
	t.Helper()
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	of := "\x00sandbox\x00--dir\x00" + filepath.Join(guestsDir(), "deployments", "default", identity) + "/"
	for _, path := range lines {
		if line, err := os.ReadFile(path); err == nil && strings.Contains(string(line), of) { // A read error means that the process has exited.
			all = append(all, path)
		}
	}
	return all
}

// noGuest waits until a contract's ManagedDeployment is deleted, and checks that its guest has
// stopped.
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

// gone waits until get returns NotFound.
func gone(t *testing.T, get func(context.Context) error) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error { return harness.IsGone(get(ctx)) })
}

// inRecord waits until a record's status has a contract with the given phase and winner.
func inRecord(t *testing.T, rkey, phase, winner string) {
	t.Helper()
	alice := plane.Account(t, requesterAccount)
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
