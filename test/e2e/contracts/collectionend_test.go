//go:build e2e

package contracts

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// A collection's children are the Infras that it created. Deleting the collection releases their
// contracts, and then deletes the children and their records. With the Orphan propagation policy,
// the children only lose their owner, and still follow their records. The cluster's garbage
// collector is running during this test.
func TestCollectionEnds(t *testing.T) {
	t.Parallel()
	for how, account := range endings {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			a, f := plane.Account(t, account), plane.Fulfiller(t)
			contracts := followContracts(t)
			plane.NewRepo(t, account, a)
			name := harness.Name(t)
			f.Serve(t, name)
			putRecord(t, a, name, "requested")
			collect(t, account)
			before := awaitInfra(t, name, inPhase(v1alpha1.PhaseDeployed, "web=Deployed"))
			plane.Kubectl(t).Run(t, "delete", "infracollection", account, "--cascade="+how, "--wait=false")
			gone(t, func(ctx context.Context) error {
				_, err := collections().Get(ctx, account, metav1.GetOptions{})
				return err
			})
			if how != "orphan" {
				infraGone(t, name)
				contracts.deleted(t, name)
				awaitNoRecord(t, a, harness.InfraCollection, name)
				return
			}
			o := awaitInfra(t, name, func(o *v1alpha1.Infra) error {
				if len(o.OwnerReferences) > 0 || o.Labels[v1alpha1.LabelCollection] != "" || o.DeletionTimestamp != nil {
					return fmt.Errorf("metadata = %+v, want no owner, collection label or deletionTimestamp", o.ObjectMeta)
				}
				return phases(&o.Status, v1alpha1.PhaseDeployed, "web=Deployed")
			})
			if o.UID != before.UID {
				t.Errorf("uid = %s, want %s", o.UID, before.UID)
			}
			if _, err := a.Edit(t.Context(), harness.InfraCollection, name, func(value map[string]any) { value["description"] = "after" }); err != nil {
				t.Fatal(err)
			}
			awaitInfra(t, name, func(o *v1alpha1.Infra) error { return declared(o, record(t, a, name).Value) })
		})
	}
}

// In this test, a collection follows an account to which the installation has only read access. The
// account's contracts must appear in an Infra, but must not run. A change to the Infra's
// declaration must be rejected.
func TestForeignRecordsDoNotRun(t *testing.T) {
	t.Parallel()
	a := plane.Account(t, foreign)
	h := followContracts(t)
	plane.NewRepo(t, foreign, a, func(r *v1alpha1.AtprotoRepo) { r.Spec.Access, r.Spec.CredentialsRef = v1alpha1.AccessRead, nil })
	name := harness.Name(t)
	putRecord(t, a, name, "requested")
	collect(t, foreign)
	awaitInfra(t, name, func(o *v1alpha1.Infra) error {
		if !meta.IsStatusConditionFalse(o.Status.Conditions, v1alpha1.ConditionExecuting) {
			return errors.New("the Executing condition is not False")
		}
		return phases(&o.Status, v1alpha1.PhaseStaged, "web=Staged")
	})
	output := plane.Kubectl(t).Fails(t, "", "patch", "infra", name, "--type=merge", "-p", `{"spec":{"description":"ours"}}`)
	if !strings.Contains(output, "Forbidden") || !strings.Contains(output, foreign) {
		t.Errorf("a write of the declaration returned %s, want Forbidden with the AtprotoRepo's name", output)
	}
	plane.Kubectl(t).Run(t, "label", "infra", name, "seen=yes") // Labels are not part of the record, so they can be changed.
	if all := h.of(t, name); len(all) > 0 {
		t.Errorf("ComputeContracts = %v, want none", all)
	}
}
