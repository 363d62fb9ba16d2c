package manageddeployment

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// StatusREST serves the status subresource. It refuses a patch that does not mention the fencing
// token. The result of such a patch would keep the object's current token, so it would pass the
// token check even if its sender had lost the lease.
type StatusREST struct{ *registry.StatusREST }

// Update implements rest.Updater.
func (r StatusREST) Update(ctx context.Context, name string, obj rest.UpdatedObjectInfo, create rest.ValidateObjectFunc, update rest.ValidateObjectUpdateFunc, force bool, o *metav1.UpdateOptions) (runtime.Object, bool, error) {
	if info, ok := request.RequestInfoFrom(ctx); ok && info.Verb == "patch" {
		obj = fencedPatch{obj}
	}
	return r.StatusREST.Update(ctx, name, obj, create, update, force, o)
}

type fencedPatch struct{ rest.UpdatedObjectInfo }

// UpdatedObject implements rest.UpdatedObjectInfo. It cannot read the patch itself. To find out
// whether the patch names the fencing token, it first applies the patch to a copy of the object
// that has an impossible token. A patch that names the token either replaces that value or fails,
// as the "test" operation of a JSON patch does.
func (p fencedPatch) UpdatedObject(ctx context.Context, old runtime.Object) (runtime.Object, error) {
	const impossible = -1
	probe := deployment(old).DeepCopy()
	probe.Status.FencingToken = impossible
	if patched, err := p.UpdatedObjectInfo.UpdatedObject(ctx, probe); err == nil && deployment(patched).Status.FencingToken == impossible {
		return nil, apierrors.NewInvalid(hosting.Kind("ManagedDeployment"), probe.Name, field.ErrorList{
			field.Required(field.NewPath("status", "fencingToken"), "include the token of the last lease in the patch, or 0 if there was no lease"),
		})
	}
	return p.UpdatedObjectInfo.UpdatedObject(ctx, old)
}
