package components

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A delete request is rejected if the deployment is protected or if a precondition is stale. A
// rejected request does not set the deletion timestamp.
func TestFaultRefusedDeletionsMarkNothing(t *testing.T) {
	w := newWorld(t)
	d := newDeployment("web")
	d.Spec.DeleteProtection = true
	w.create(d)
	protected := w.get("web")
	unmarked := func(what string) {
		t.Helper()
		if w.get("web").DeletionTimestamp != nil {
			t.Fatalf("%s: the deletion timestamp is set", what)
		}
	}
	for what, err := range map[string]error{
		"one":     w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}),
		"dry run": w.api.Delete(t.Context(), "web", metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}}),
		"all":     w.api.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}),
	} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "spec.deleteProtection is true: set it to false first") {
			t.Errorf("%s: got %v, want Forbidden", what, err)
		}
	}
	unmarked("protected")
	w.annotate("web", "2") // The actual generation is 1.
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); !apierrors.IsConflict(err) || !strings.Contains(err.Error(), `delete-generation is "2", but metadata.generation is 1`) {
		t.Errorf("another generation: got %v, want Conflict", err)
	}
	unmarked("another generation")
	if _, err := w.api.Patch(t.Context(), "web", types.MergePatchType, []byte(`{"spec":{"deleteProtection":false}}`), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	old := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &protected.ResourceVersion}}
	if err := w.api.Delete(t.Context(), "web", old); !apierrors.IsConflict(err) {
		t.Errorf("stale resourceVersion: got %v, want Conflict", err)
	}
	unmarked("another state")
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil || w.get("web").DeletionTimestamp == nil {
		t.Errorf("the unprotected deployment was not deleted (error: %v)", err)
	}
	d.Name, d.Spec.Identity = "named", "named"
	w.create(d)
	w.annotate("named", "1")
	if err := w.api.Delete(t.Context(), "named", metav1.DeleteOptions{}); err != nil || w.get("named").DeletionTimestamp == nil {
		t.Errorf("the protected deployment with a matching delete-generation was not deleted (error: %v)", err)
	}
}

// annotate sets the annotation that permits the deletion of a deployment. The permission
// applies only to the given generation.
func (w world) annotate(name, generation string) {
	w.Helper()
	patch := `{"metadata":{"annotations":{"` + v1alpha1.AnnotationDeleteGeneration + `":"` + generation + `"}}}`
	if _, err := w.api.Patch(w.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		w.Fatal(err)
	}
}

func TestDeletingARentedGuestWarns(t *testing.T) {
	w := newWorld(t)
	warningsOf := func(name, offer string, keepSeconds int32) string {
		d := newDeployment(name)
		d.Labels, d.Spec.KeepSeconds = map[string]string{v1alpha1.LabelOffer: offer}, &keepSeconds
		w.create(d)
		result := w.dev.Hosting.RESTClient().Delete().Resource("manageddeployments").Name(name).Do(t.Context())
		require.NoError(t, result.Error())
		return fmt.Sprint(result.Warnings())
	}
	require.Regexp(t, "ends a guest of "+tenant+".*has 1h to bring the guest back with: kubectl infra undelete", warningsOf("kept", "offer", 3600))
	require.Contains(t, warningsOf("declined", "offer", 0), "lost permanently")
	require.Equal(t, "[]", warningsOf("own", "", 0))
}
