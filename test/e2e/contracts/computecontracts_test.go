//go:build e2e

package contracts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

func computeContracts() typed.ComputeContractInterface {
	return plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts()
}

// computeName returns the name of the ComputeContract for an Infra's contract "web".
func computeName(infra string) string { return "infra-" + infra + "-web" }

// inPhase returns a function that checks the phases of a deployment and its contracts. Each element
// of contracts has the form NAME=PHASE.
func inPhase(phase v1alpha1.DeploymentPhase, contracts ...string) func(*v1alpha1.Infra) error {
	return func(o *v1alpha1.Infra) error { return phases(&o.Status, phase, contracts...) }
}

func phases(s *v1alpha1.InfraStatus, phase v1alpha1.DeploymentPhase, contracts ...string) error {
	var got []string
	for _, c := range s.Contracts {
		got = append(got, c.Name+"="+string(c.Phase))
	}
	if s.Phase != phase || !slices.Equal(got, contracts) {
		return fmt.Errorf("phase %s %v %+v, want %s %v", s.Phase, got, s.Conditions, phase, contracts)
	}
	return nil
}

// contractHistory records the watch events of ComputeContracts.
type contractHistory struct {
	*history[*v1alpha1.ComputeContract]
}

// followContracts starts recording the events of all ComputeContracts.
func followContracts(t *testing.T) contractHistory {
	t.Helper()
	list, err := computeContracts().List(t.Context(), metav1.ListOptions{Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	return contractHistory{follow[*v1alpha1.ComputeContract](t, computeContracts().Watch, metav1.ListOptions{ResourceVersion: list.ResourceVersion})}
}

// upToDate waits until the recorded history shows the current state of a deployment's
// ComputeContracts. The history comes from a watch, which can lag behind the test's other requests.
// A different replica can also serve that watch.
func (h contractHistory) upToDate(t *testing.T, deployment string) {
	t.Helper()
	selector := labels.Set{v1alpha1.LabelName: deployment}.String()
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := computeContracts().List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return err
		}
		now, seen := map[types.UID]string{}, map[types.UID]string{}
		for _, c := range list.Items {
			now[c.UID] = c.ResourceVersion
		}
		all, err := h.all()
		for _, e := range all {
			switch c := e.object; {
			case c.Labels[v1alpha1.LabelName] != deployment:
			case e.kind == watch.Deleted:
				delete(seen, c.UID)
			default:
				seen[c.UID] = c.ResourceVersion
			}
		}
		if !maps.Equal(now, seen) {
			err = errors.Join(fmt.Errorf("the server has %v, the history %v", now, seen), err)
		}
		return err
	})
}

// The "of" method returns the last phase of each past or present ComputeContract of a deployment,
// keyed by UID. It also checks the invariants that must hold after every event.
func (h contractHistory) of(t *testing.T, deployment string) map[types.UID]v1alpha1.ComputeContractPhase {
	t.Helper()
	h.upToDate(t, deployment)
	out := map[types.UID]v1alpha1.ComputeContractPhase{}
	released := map[types.UID]bool{}
	live := map[string]types.UID{} // by contract name
	all, err := h.all()
	if err != nil {
		t.Error(err)
	}
	for _, e := range all {
		c := e.object
		if c.Labels[v1alpha1.LabelName] != deployment {
			continue
		}
		contract, phase := c.Labels[v1alpha1.LabelContract], c.Status.Phase
		if other := live[contract]; other != "" && other != c.UID {
			t.Errorf("%s: two ComputeContracts of contract %s at once", deployment, contract)
		}
		live[contract], out[c.UID] = c.UID, phase
		if released[c.UID] && !c.Spec.Release {
			t.Errorf("%s: spec.release changed from true to false", c.Name)
		}
		released[c.UID] = c.Spec.Release
		if e.kind == watch.Deleted {
			if phase != v1alpha1.ComputeReleased && phase != v1alpha1.ComputeFailed {
				t.Errorf("%s was deleted while it was %s", c.Name, phase)
			}
			delete(live, contract)
		}
	}
	return out
}

// deleted waits for the deletion of a deployment's only ComputeContract, and checks that it was
// Released first.
func (h contractHistory) deleted(t *testing.T, deployment string) {
	t.Helper()
	h.await(t, "the ComputeContract's deletion", func(e event[*v1alpha1.ComputeContract]) bool {
		return e.kind == watch.Deleted && e.object.Labels[v1alpha1.LabelName] == deployment
	})
	all := h.of(t, deployment)
	for uid, phase := range all {
		if phase != v1alpha1.ComputeReleased {
			t.Errorf("%s: %s ended in phase %s, want Released", deployment, uid, phase)
		}
	}
	if len(all) != 1 {
		t.Errorf("%s had the ComputeContracts %v, want exactly one", deployment, all)
	}
}

// released returns nil if spec.release is set.
func released(c *v1alpha1.ComputeContract) error {
	if !c.Spec.Release {
		return errors.New("spec.release is false")
	}
	return nil
}
