//go:build e2e

package contracts

import (
	"context"
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// followInfra records the events of an Infra, starting at o's resourceVersion.
func followInfra(t *testing.T, o *v1alpha1.Infra) *history[*v1alpha1.Infra] {
	t.Helper()
	return follow[*v1alpha1.Infra](t, infras().Watch, metav1.ListOptions{
		FieldSelector: "metadata.name=" + o.Name, ResourceVersion: o.ResourceVersion,
	})
}

// awaitDirection waits for an event in which status.record.direction is d.
func awaitDirection(t *testing.T, h *history[*v1alpha1.Infra], d v1alpha1.SyncDirection) {
	t.Helper()
	h.await(t, "direction "+string(d), func(e event[*v1alpha1.Infra]) bool {
		return e.object.Status.Record != nil && e.object.Status.Record.Direction == d
	})
}

// awaitInSync waits until the object has the record's CID and no write is pending.
func awaitInSync(t *testing.T, a *harness.Account, name string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		o, err := infras().Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
		if err != nil {
			return err
		}
		r, err := a.Get(ctx, harness.InfraCollection, name)
		if err != nil {
			return err
		}
		if r == nil || r.CID != o.Status.Record.CID || o.Status.Record.Direction != v1alpha1.DirectionInSync {
			return fmt.Errorf("record %+v, status.record %+v", r, o.Status.Record)
		}
		return nil
	})
}

// Editing a record at the PDS changes its object. After the status is
// published again, the object has the record's CID.
func TestRecordEditPull(t *testing.T) {
	t.Parallel()
	alice := plane.Account(t, "alice")
	name := bound(t, "")
	h := followInfra(t, settled(t, alice, name))
	if _, err := alice.Edit(t.Context(), harness.InfraCollection, name, func(value map[string]any) {
		value["description"] = "edited at the PDS"
		addContract(value, "db")
		delete(value, "status") // Another client may drop the status.
	}); err != nil {
		t.Fatal(err)
	}
	awaitInfra(t, name, func(o *v1alpha1.Infra) error {
		if c := o.Spec.Contracts; o.Spec.Description != "edited at the PDS" || len(c) != 2 || c[1].Name != "db" || c[1].State != v1alpha1.ContractStaged {
			return fmt.Errorf("spec %+v", o.Spec)
		}
		return nil
	})
	awaitDirection(t, h, v1alpha1.DirectionPulled)
	awaitRecord(t, alice, harness.InfraCollection, name, hasPhase("staged", "web=staged", "db=staged"))
	awaitInSync(t, alice, name)
	if err := declared(awaitInfra(t, name, inPhase(v1alpha1.PhaseStaged, "web=Staged", "db=Staged")), record(t, alice, name).Value); err != nil {
		t.Error(err)
	}
}

// A patch of the object is written to the record before the server responds.
func TestKCPEditPush(t *testing.T) {
	t.Parallel()
	alice := plane.Account(t, "alice")
	name := bound(t, "")
	h := followInfra(t, settled(t, alice, name))
	direction := plane.Kubectl(t).Run(t, "patch", "infra", name, "--type=merge", "-p", `{"spec":{"description":"pushed"}}`,
		"-o", "jsonpath={.status.record.direction}")
	if direction != string(v1alpha1.DirectionPushed) {
		t.Errorf("the patch returned direction %q, want Pushed", direction)
	}
	if got := record(t, alice, name).Value["description"]; got != "pushed" {
		t.Errorf("the record's description = %q, want pushed", got)
	}
	awaitDirection(t, h, v1alpha1.DirectionInSync)
	awaitInSync(t, alice, name)
}
