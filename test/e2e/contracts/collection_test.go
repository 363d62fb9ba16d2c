//go:build e2e

package contracts

import (
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

func collections() typed.InfraCollectionInterface {
	return plane.Admin().Infra.SocialwebV1alpha1().InfraCollections()
}

// collect creates an InfraCollection that follows the given AtprotoRepo. The collection has the
// same name as the AtprotoRepo.
func collect(t *testing.T, repo string) {
	t.Helper()
	o := &v1alpha1.InfraCollection{
		ObjectMeta: metav1.ObjectMeta{Name: repo},
		Spec:       v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: repo}},
	}
	if _, err := collections().Create(t.Context(), o, metav1.CreateOptions{}); err != nil {
		t.Fatal(harness.Explain(err))
	}
}

// child returns the entry in a collection's status that has the given URI. It returns nil if there
// is no such entry.
func child(o *v1alpha1.InfraCollection, uri string) *v1alpha1.CollectionChild {
	for i, c := range o.Status.Children {
		if c.URI == uri {
			return &o.Status.Children[i]
		}
	}
	return nil
}

// awaitChild waits until a record's entry in the collection's status satisfies the given predicate.
func awaitChild(t *testing.T, collection, uri string, is func(*v1alpha1.CollectionChild) bool) {
	t.Helper()
	harness.Await(t, collections().Watch, collection, func(o *v1alpha1.InfraCollection) error {
		if c := child(o, uri); !is(c) {
			return fmt.Errorf("%s is listed as %+v, in %+v", uri, c, o.Status)
		}
		return nil
	})
}

// putRecord writes a record directly to the PDS. The record has one contract.
func putRecord(t *testing.T, a *harness.Account, rkey, state string) {
	t.Helper()
	a.Put(t, harness.InfraCollection, rkey, map[string]any{
		"description": "written by hand", "createdAt": "2026-01-02T03:04:05.000Z",
		"contracts": []any{map[string]any{"name": "web", "state": state}},
	})
}

// In this test, an account has two records. The first belongs to an
// existing Infra, and the second was written directly to the PDS. A collection must list both
// records, but create an object only for the second one. The new object must have the declaration
// from that record.
func TestCollectionEnumerate(t *testing.T) {
	t.Parallel()
	a := plane.Account(t, enumerated)
	plane.NewRepo(t, enumerated, a)
	publishing, byHand := bound(t, enumerated), harness.Name(t)
	putRecord(t, a, byHand, "staged")
	collect(t, enumerated)
	awaitChild(t, enumerated, a.URI(harness.InfraCollection, publishing), func(c *v1alpha1.CollectionChild) bool {
		return c != nil && c.BoundBy == publishing && c.Name == "" && c.Conflict == ""
	})
	awaitChild(t, enumerated, a.URI(harness.InfraCollection, byHand), func(c *v1alpha1.CollectionChild) bool {
		return c != nil && c.Name == byHand && c.CID != "" && c.BoundBy == ""
	})
	o := awaitInfra(t, byHand, inPhase(v1alpha1.PhaseStaged, "web=Staged"))
	if err := declared(o, record(t, a, byHand).Value); err != nil {
		t.Error(err)
	}
	owner := metav1.GetControllerOf(o)
	if o.Labels[v1alpha1.LabelCollection] != enumerated || owner == nil || owner.Kind != "InfraCollection" || owner.Name != enumerated {
		t.Errorf("labels = %v, owner = %+v; want both to name the collection", o.Labels, owner)
	}
	if r := o.Spec.Record; r == nil || r.RepoRef.Name != enumerated || o.Status.Record.URI != a.URI(harness.InfraCollection, byHand) {
		t.Errorf("spec.record = %+v, status.record = %+v; want both to refer to the imported record", r, o.Status.Record)
	}
	p, err := infras().Get(t.Context(), publishing, metav1.GetOptions{})
	if err != nil || metav1.GetControllerOf(p) != nil || p.Labels[v1alpha1.LabelCollection] != "" {
		t.Errorf("the publishing Infra: got %v, %+v; want no owner and no collection label", err, p.ObjectMeta)
	}
}

// A collection follows a record, and the record is deleted at the PDS. The
// record's Infra releases its contracts and is then deleted. The Infra is not recreated.
func TestRemoteDelete(t *testing.T) {
	t.Parallel()
	a, f := plane.Account(t, deletedThere), plane.Fulfiller(t)
	contracts := followContracts(t)
	plane.NewRepo(t, deletedThere, a)
	name, later := harness.Name(t), harness.Name(t)
	f.Serve(t, name)
	putRecord(t, a, name, "requested")
	collect(t, deletedThere)
	o := awaitInfra(t, name, inPhase(v1alpha1.PhaseDeployed, "web=Deployed"))
	h := followInfra(t, o)
	a.Delete(t, harness.InfraCollection, name)
	h.await(t, "the object's deletion", func(e event[*v1alpha1.Infra]) bool { return e.kind == watch.Deleted })
	contracts.deleted(t, name)
	awaitChild(t, deletedThere, a.URI(harness.InfraCollection, name), func(c *v1alpha1.CollectionChild) bool { return c == nil })

	// Write another record and wait until the collection has imported it. The deleted Infra must
	// still be absent at that point.
	putRecord(t, a, later, "staged")
	awaitChild(t, deletedThere, a.URI(harness.InfraCollection, later), func(c *v1alpha1.CollectionChild) bool { return c != nil && c.Name == later })
	if _, err := infras().Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("getting the deleted Infra returned %v, want NotFound", err)
	}
}
