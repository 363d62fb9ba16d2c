package hosting_test

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A deletion of a protected deployment, or of another state than it has, is refused before
// anything is marked.
func TestFaultRefusedDeletionsMarkNothing(t *testing.T) {
	w := newWorld(t)
	d := newDeployment("web")
	d.Spec.DeleteProtection = true
	w.create(d)
	protected := w.get("web")
	unmarked := func(what string) {
		t.Helper()
		if w.get("web").DeletionTimestamp != nil {
			t.Fatalf("%s: it is being deleted", what)
		}
	}
	for what, err := range map[string]error{
		"one":     w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}),
		"dry run": w.api.Delete(t.Context(), "web", metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}}),
		"all":     w.api.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}),
	} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "spec.deleteProtection is true: set it to false first") {
			t.Errorf("%s: %v", what, err)
		}
	}
	unmarked("protected")
	w.annotate("web", "2") // it has 1
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); !apierrors.IsConflict(err) || !strings.Contains(err.Error(), `delete-generation is "2", but metadata.generation is 1`) {
		t.Errorf("another generation: %v", err)
	}
	unmarked("another generation")
	if _, err := w.api.Patch(t.Context(), "web", types.MergePatchType, []byte(`{"spec":{"deleteProtection":false}}`), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	old := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &protected.ResourceVersion}}
	if err := w.api.Delete(t.Context(), "web", old); !apierrors.IsConflict(err) {
		t.Errorf("a deletion of the state before: %v", err)
	}
	unmarked("another state")
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil || w.get("web").DeletionTimestamp == nil {
		t.Errorf("unprotected: %v", err)
	}
	d.Name, d.Spec.Identity = "named", "named"
	w.create(d)
	w.annotate("named", "1")
	if err := w.api.Delete(t.Context(), "named", metav1.DeleteOptions{}); err != nil || w.get("named").DeletionTimestamp == nil {
		t.Errorf("protected, and its generation is named: %v", err)
	}
}

// annotate a deployment with the generation that may be deleted.
func (w world) annotate(name, generation string) {
	w.Helper()
	patch := `{"metadata":{"annotations":{"` + v1alpha1.AnnotationDeleteGeneration + `":"` + generation + `"}}}`
	if _, err := w.api.Patch(w.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		w.Fatal(err)
	}
}
