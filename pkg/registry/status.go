package registry

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	genericregistry "k8s.io/apiserver/pkg/registry/generic/registry"
	"k8s.io/apiserver/pkg/registry/rest"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"

	"socialweb.computer/infra-apiserver/internal/storage/repostore"
)

// statusStrategy is the update strategy of the status subresource.
type statusStrategy struct{ strategy }

// GetResetFields prevents a server-side apply to /status from taking ownership of fields in the
// spec or metadata.
func (s statusStrategy) GetResetFields() map[fieldpath.APIVersion]*fieldpath.Set {
	return resetFields(s.kind.Version, "spec", "metadata")
}

// PrepareForUpdate keeps only the status of obj. It copies everything else from old, including the
// status fields that the storage owns.
func (s statusStrategy) PrepareForUpdate(_ context.Context, obj, old runtime.Object) {
	clearKind(obj, old)
	keepMeta(obj, old)
	s.kind.SetSpec(obj, old)
	if s.kind.KeepStatus != nil {
		s.kind.KeepStatus(obj, old)
	}
	if s.kind.CompleteStatus != nil {
		s.kind.CompleteStatus(obj, old)
	}
	keepManagedFields(obj, old)
}

// ValidateUpdate checks the status.
func (s statusStrategy) ValidateUpdate(_ context.Context, obj, old runtime.Object) field.ErrorList {
	return FirstErrors(s.kind.ValidateStatusUpdate(obj, old))
}

// WarningsOnUpdate returns no warnings, because only controllers write the status.
func (statusStrategy) WarningsOnUpdate(context.Context, runtime.Object, runtime.Object) []string {
	return nil
}

// StatusREST serves get, update and patch for the status subresource of a kind. It uses the main
// resource's store with the status strategy. The server is authoritative for the status, so these
// requests do not check the record.
type StatusREST struct {
	store *genericregistry.Store
	kind  *Kind
}

var (
	_ rest.Patcher             = (*StatusREST)(nil)
	_ rest.ResetFieldsStrategy = (*StatusREST)(nil)
	_ rest.TableConvertor      = (*StatusREST)(nil)
)

func newStatusREST(main *genericregistry.Store, s strategy) *StatusREST {
	store := *main
	store.UpdateStrategy = statusStrategy{s}
	store.ResetFieldsStrategy = statusStrategy{s}
	return &StatusREST{&store, &s.kind}
}

// New implements rest.Storage.
func (r *StatusREST) New() runtime.Object { return r.store.New() }

// Destroy implements rest.Storage. It does nothing, because the main resource destroys the shared
// storage.
func (r *StatusREST) Destroy() {}

// Get implements rest.Getter.
func (r *StatusREST) Get(ctx context.Context, name string, o *metav1.GetOptions) (runtime.Object, error) {
	return r.store.Get(repostore.TrustView(ctx), name, o)
}

// Update implements rest.Updater. It never creates an object, not even for a server-side apply.
func (r *StatusREST) Update(ctx context.Context, name string, obj rest.UpdatedObjectInfo, create rest.ValidateObjectFunc, update rest.ValidateObjectUpdateFunc, _ bool, o *metav1.UpdateOptions) (runtime.Object, bool, error) {
	return r.store.Update(repostore.TrustView(ctx), name, obj, create, r.kind.withBeforeUpdate(update, o), false, o)
}

// GetResetFields implements rest.ResetFieldsStrategy.
func (r *StatusREST) GetResetFields() map[fieldpath.APIVersion]*fieldpath.Set {
	return r.store.GetResetFields()
}

// ConvertToTable implements rest.TableConvertor.
func (r *StatusREST) ConvertToTable(ctx context.Context, obj, opts runtime.Object) (*metav1.Table, error) {
	return r.store.ConvertToTable(ctx, obj, opts)
}

// UpdateStrategy returns the strategy for status updates.
func (r *StatusREST) UpdateStrategy() rest.RESTUpdateStrategy { return r.store.UpdateStrategy }
