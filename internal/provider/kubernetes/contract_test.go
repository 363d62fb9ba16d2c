//go:build e2e

package kubernetes

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// guestObjects lists the pods, claims and Services of all guests in the namespace.
func (w *world) guestObjects() (guests, others []string) {
	w.Helper()
	all := metav1.ListOptions{LabelSelector: labelGuest}
	p, perr := w.cluster.CoreV1().Pods(w.namespace).List(w.Context(), all)
	c, cerr := w.cluster.CoreV1().PersistentVolumeClaims(w.namespace).List(w.Context(), all)
	s, serr := w.cluster.CoreV1().Services(w.namespace).List(w.Context(), all)
	if err := errors.Join(perr, cerr, serr); err != nil {
		w.Fatal(err)
	}
	for i := range p.Items {
		guests = append(guests, p.Items[i].Name+" "+string(p.Items[i].UID))
	}
	for i := range c.Items {
		others = append(others, "claim "+c.Items[i].Name)
	}
	for i := range s.Items {
		others = append(others, "service "+s.Items[i].Name)
	}
	return guests, others
}

// disks returns one string for each PersistentVolumeClaim. The string consists of the claim's UID
// and the guest's host key. The key lets tests detect that the guest's Secret was lost or left
// behind.
func (w *world) disks() []string {
	w.Helper()
	c, cerr := w.cluster.CoreV1().PersistentVolumeClaims(w.namespace).List(w.Context(), metav1.ListOptions{})
	s, serr := w.cluster.CoreV1().Secrets(w.namespace).List(w.Context(), metav1.ListOptions{LabelSelector: labelTenant})
	if err := errors.Join(cerr, serr); err != nil {
		w.Fatal(err)
	}
	disks := map[string]string{}
	for i := range c.Items {
		disks[c.Items[i].Name] = string(c.Items[i].UID)
	}
	for i := range s.Items {
		disks[s.Items[i].Name] += " " + s.Items[i].Annotations[annotationHostKey]
	}
	return slices.Collect(maps.Values(disks))
}

func harness(t *testing.T) providertest.Harness {
	t.Helper()
	w := newWorld(t)
	return providertest.Harness{
		Provider: func() provider.Provider { return w.provider() }, Stop: w.stop, Disks: w.disks, Inventory: w.guestObjects, Idle: &large("", 1).Spec.Workloads[0],
		Interrupt: func(steps int, call func(provider.Provider) error) (crashed bool) {
			err := call(w.provider(interceptRequest(steps, func() error { crashed = true; return errCut })))
			if (err != nil) != crashed {
				t.Errorf("request %d: interrupted = %t and error = %v, want an error only if the call was interrupted", steps, crashed, err)
			}
			return crashed
		},
	}
}

func TestContract(t *testing.T) {
	t.Parallel() // The tests mostly wait for guests to start.
	providertest.Run(t, func(t *testing.T) providertest.Harness {
		t.Parallel()
		return harness(t)
	})
}

func TestKeepContract(t *testing.T) {
	t.Parallel()
	providertest.RunKeep(t, func(t *testing.T) providertest.Harness {
		t.Parallel()
		return harness(t)
	})
}

// TestNetwork checks that the node enforces the guests' NetworkPolicies. The test does not run in
// parallel, because an emulated machine needs a whole CPU core to boot.
func TestNetwork(t *testing.T) {
	for name, workload := range map[string]v1alpha1.Workload{"pods": {}, "virtual machines": machine()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := harness(t)
			h.Workload, h.Provider = workload, withRetries(h.Provider)
			providertest.RunNetwork(t, h, strings.Fields(os.Getenv("NODE_INTERNET")), strings.Fields(os.Getenv("NODE_CLOSED")))
		})
	}
}
