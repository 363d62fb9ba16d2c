package registry

import (
	"context"
	"slices"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage/names"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
)

// strategy implements the create, update and delete strategies for a Kind.
type strategy struct {
	runtime.ObjectTyper
	names.NameGenerator
	kind Kind
}

var (
	_ rest.RESTCreateStrategy  = strategy{}
	_ rest.RESTUpdateStrategy  = strategy{}
	_ rest.RESTDeleteStrategy  = strategy{}
	_ rest.ResetFieldsStrategy = strategy{}
)

// NamespaceScoped is false: all kinds are cluster-scoped.
func (strategy) NamespaceScoped() bool { return false }

// AllowCreateOnUpdate returns false, so a PUT for a missing object gets 404, as it does for a
// custom resource.
func (strategy) AllowCreateOnUpdate(context.Context) bool { return false }

// AllowUnconditionalUpdate returns false, so a PUT without a resourceVersion gets 422, as it does
// for a custom resource. Such a PUT could silently overwrite a concurrent edit.
func (strategy) AllowUnconditionalUpdate(context.Context) bool { return false }

// Canonicalize calls the kind's function.
func (s strategy) Canonicalize(obj runtime.Object) {
	if s.kind.Canonicalize != nil {
		s.kind.Canonicalize(obj)
	}
}

// GetResetFields prevents a server-side apply to the main resource from taking ownership of status
// fields.
func (s strategy) GetResetFields() map[fieldpath.APIVersion]*fieldpath.Set {
	return resetFields(s.kind.Version, "status")
}

// PrepareForCreate adds the kind's finalizers. It also clears the status, which clients cannot set.
// If a controller added the finalizers later, a client could delete the object while it is still
// unprotected.
func (s strategy) PrepareForCreate(ctx context.Context, obj runtime.Object) {
	clearKind(obj)
	prepareMetaForCreate(ctx, obj, s.kind.Finalizers)
	s.kind.SetStatus(obj, nil)
	s.kind.markUnobserved(obj)
	if s.kind.BeginStatus != nil {
		s.kind.BeginStatus(obj)
	}
	if s.kind.Complete != nil {
		s.kind.Complete(ctx, obj, nil)
	}
	s.kind.admit(ctx, obj, nil)
}

// PrepareForUpdate keeps the stored status. In an update of the main resource, the status changes
// only through Kind.Admit and the recomputed health conditions.
func (s strategy) PrepareForUpdate(ctx context.Context, obj, old runtime.Object) {
	clearKind(obj, old)
	s.kind.SetStatus(obj, old)
	if s.kind.Complete != nil {
		s.kind.Complete(ctx, obj, old)
	}
	specChanged := !apiequality.Semantic.DeepEqual(s.kind.Spec(obj), s.kind.Spec(old))
	prepareMetaForUpdate(obj, old, specChanged)
	if specChanged {
		s.kind.specChanged(obj)
	}
	s.kind.admit(ctx, obj, old)
	keepManagedFields(obj, old)
}

// Validate checks a new object.
func (s strategy) Validate(_ context.Context, obj runtime.Object) field.ErrorList {
	return FirstErrors(s.kind.Validate(obj))
}

// ValidateUpdate checks a changed object.
func (s strategy) ValidateUpdate(_ context.Context, obj, old runtime.Object) field.ErrorList {
	return FirstErrors(append(validateMetaUpdate(obj, old), s.kind.ValidateUpdate(obj, old)...))
}

// FirstErrors shortens a list of errors, because Kubernetes takes quadratic time to turn it into a message.
func FirstErrors(errs field.ErrorList) field.ErrorList {
	const most = 100
	return errs[:min(len(errs), most)]
}

// WarningsOnCreate returns the kind's warnings.
func (s strategy) WarningsOnCreate(_ context.Context, obj runtime.Object) []string {
	return append(s.warnings(obj, nil), s.changeWarnings(obj, s.kind.New())...)
}

// WarningsOnUpdate returns the kind's warnings, except for those that already applied to the old
// object.
func (s strategy) WarningsOnUpdate(_ context.Context, obj, old runtime.Object) []string {
	before := s.warnings(old, nil)
	added := slices.DeleteFunc(s.warnings(obj, old), func(w string) bool { return slices.Contains(before, w) })
	return append(added, s.changeWarnings(obj, old)...)
}

func (s strategy) changeWarnings(obj, old runtime.Object) []string {
	if s.kind.ChangeWarnings == nil {
		return nil
	}
	return s.kind.ChangeWarnings(obj, old)
}

func (s strategy) warnings(obj, old runtime.Object) []string {
	if s.kind.Warnings == nil {
		return nil
	}
	return s.kind.Warnings(obj, old)
}

// clearKind removes the apiVersion and the kind that decoding or patching has left in an object. Stored
// objects have neither, so they would make an unchanged object look different.
func clearKind(objects ...runtime.Object) {
	for _, obj := range objects {
		obj.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	}
}

func resetFields(version schema.GroupVersion, paths ...string) map[fieldpath.APIVersion]*fieldpath.Set {
	set := fieldpath.NewSet()
	for _, p := range paths {
		set.Insert(fieldpath.MakePathOrDie(p))
	}
	return map[fieldpath.APIVersion]*fieldpath.Set{fieldpath.APIVersion(version.String()): set}
}
