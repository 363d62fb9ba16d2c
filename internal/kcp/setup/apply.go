package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// outcome describes the effect of applying an object.
type outcome string

const (
	created    outcome = "created"
	configured outcome = "configured"
	unchanged  outcome = "unchanged"
)

// apply applies an object with server-side apply. In a dry run, it returns the outcome that a real
// apply would have.
func (w *workspace) apply(ctx context.Context, obj *unstructured.Unstructured, dryRun, force bool) (outcome, error) {
	client, err := w.at(obj)
	if err != nil {
		return "", err
	}
	body, err := json.Marshal(obj)
	if err != nil {
		return "", err
	}
	before, err := client.Get(ctx, obj.GetName(), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return "", err
	}
	exists := err == nil
	o := metav1.PatchOptions{FieldManager: FieldManager, Force: &force, FieldValidation: metav1.FieldValidationStrict}
	if dryRun {
		o.DryRun = []string{metav1.DryRunAll}
	}
	after, err := client.Patch(ctx, obj.GetName(), types.ApplyPatchType, body, o)
	switch {
	case err != nil:
		return "", err
	case !exists:
		return created, nil
	case equality.Semantic.DeepEqual(content(before, obj), content(after, obj)):
		return unchanged, nil
	default:
		return configured, nil
	}
}

// content returns the parts of an object that show whether an apply request changed it. It omits
// the annotations, because kcp can write them at any time. For the same reason, it omits the status
// unless the manifest sets a status.
func content(u, manifest *unstructured.Unstructured) map[string]any {
	c := u.DeepCopy()
	c.SetManagedFields(nil)
	c.SetResourceVersion("")
	c.SetGeneration(0)
	c.SetAnnotations(nil)
	if manifest.Object["status"] == nil {
		delete(c.Object, "status")
	}
	return c.Object
}

// label returns an object's kind and name in kubectl's format.
func label(obj *unstructured.Unstructured) string {
	gk := obj.GroupVersionKind().GroupKind()
	name := strings.ToLower(gk.Kind)
	if gk.Group != "" {
		name += "." + gk.Group
	}
	return name + "/" + obj.GetName()
}

// checkApply applies an object as a dry run, and returns a Finding if kcp rejects it.
func (w *workspace) checkApply(ctx context.Context, obj *unstructured.Unstructured, force bool) *Finding {
	_, err := w.apply(ctx, obj, true, force)
	var status apierrors.APIStatus
	switch {
	case err == nil || isCRDMissing(obj, err):
		return nil
	case apierrors.IsConflict(err) && errors.As(err, &status):
		return &Finding{
			fmt.Sprintf("%s has fields that another field manager owns: %v", label(obj), err),
			"check that they can be overwritten (kubectl get --show-managed-fields), then rerun with --force-conflicts",
		}
	case apierrors.IsForbidden(err):
		return &Finding{
			fmt.Sprintf("%s was rejected: %v", label(obj), err),
			"rerun as an administrator of the provider workspace, unless the message indicates another cause",
		}
	default:
		return &Finding{fmt.Sprintf("%s cannot be applied: %v", label(obj), err), "see the message"}
	}
}

// isCRDMissing reports whether an apply request failed only because the object's
// CustomResourceDefinition does not exist yet. This is expected in a dry run, whereas a real run
// applies the definition first.
func isCRDMissing(obj *unstructured.Unstructured, err error) bool {
	return apierrors.IsNotFound(err) && obj.GetKind() == "InfraEndpointSlice"
}
