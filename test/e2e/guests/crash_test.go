//go:build e2e

package guests

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The test requests several guests. While the first guest is being created, the test kills the
// controllers of both the requester and the host. At that time, the other contracts are at various
// earlier steps. After both controllers restart, each contract has exactly one guest.
func TestKilledInstallations(t *testing.T) {
	t.Parallel()
	install(t)
	names := []string{"a", "b", "c", "d"}
	infra := plane.Infra(t, requested(names...))
	first := contract(t, infra, names[0], func(c *v1alpha1.ComputeContract) error {
		if c.Status.Attempt == nil {
			return errors.New("the contract has no attempt yet")
		}
		return nil
	})
	deployment(t, first, func(*hostingv1alpha1.ManagedDeployment) error { return nil })
	installations.provider.Kill(t)
	installations.requester.Kill(t)
	installations.requester.Start(t)
	installations.provider.Start(t)
	for _, name := range names {
		c := held(t, infra, name)
		all, err := deployments().List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		hosted := 0
		for i := range all.Items {
			for _, about := range all.Items[i].Annotations {
				if strings.Contains(about, string(c.UID)) {
					hosted++
				}
			}
		}
		if running := guestProcesses(t, identity(c)); hosted != 1 || len(running) != 1 || c.Status.Attempt.Number != 1 {
			t.Errorf("%s: got %d ManagedDeployments, processes %v and attempt %d, want one of each", name, hosted, running, c.Status.Attempt.Number)
		}
	}
}

// In this test, the host's PDS is unavailable for a while. An existing guest must keep running and
// accept logins. Requests and releases that start during the outage must complete after the PDS is
// available again. The test runs alone, because all tests share that PDS.
func TestProviderPDSOutage(t *testing.T) {
	install(t)
	k := plugin(t, plane.Kubectl(t))
	infra := plane.Infra(t, requested("stays", "goes"), func(o *v1alpha1.Infra) {
		o.Spec.Contracts = append(o.Spec.Contracts, v1alpha1.Contract{Name: "comes"})
	})
	stays, goes := held(t, infra, "stays"), held(t, infra, "goes")
	defer plane.PeerLane.Open(t)
	plane.PeerLane.Cut()
	k.Run(t, "infra", "request", infra, "comes")
	k.Run(t, "infra", "release", infra, "goes")
	comes := contract(t, infra, "comes", inPhase(v1alpha1.ComputeRequesting))
	contract(t, infra, "goes", inPhase(v1alpha1.ComputeReleasing))
	if out := k.Run(t, "infra", "ssh", infra, "stays", "--", "hostname"); out != "stays\n" {
		t.Errorf("hostname during the outage = %q, want stays", out)
	}
	plane.PeerLane.Open(t)
	if now := held(t, infra, "comes"); market.BidKey(now.Status.Attempt.RFP.URI) != identity(comes) {
		t.Errorf("the contract got a new rfp: %+v", now.Status.Attempt)
	}
	contract(t, infra, "goes", inPhase(v1alpha1.ComputeReleased))
	noGuest(t, goes)
	contract(t, infra, "stays", func(c *v1alpha1.ComputeContract) error {
		if c.Status.Phase != v1alpha1.ComputeHeld || *c.Status.Receipt != *stays.Status.Receipt || c.Status.Endpoint != stays.Status.Endpoint {
			return fmt.Errorf("status = %+v, want the original guest", c.Status)
		}
		return nil
	})
}
