package registry

import (
	"context"
	"maps"
	"slices"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/internal/storage/repostore"
)

// exemptOwnership lets a PUT skip the check of the record if it changes only finalizers or owner
// references. Controllers and garbage collectors send such writes, and must not depend on the PDS.
//
// The result of a patch does not show whether the patch also sets a field to the value that the
// server has last seen. Package apiserver therefore judges a patch by its body.
func (k Kind) exemptOwnership(ctx context.Context, info rest.UpdatedObjectInfo) (context.Context, rest.UpdatedObjectInfo) {
	if r, ok := request.RequestInfoFrom(ctx); !ok || r.Verb != "update" {
		return ctx, info
	}
	put := &observedPut{UpdatedObjectInfo: info, spec: k.Spec}
	return repostore.TrustViewIf(ctx, func() bool { return put.onlyOwnership }), put
}

// observedPut compares the body of a PUT with the stored object.
type observedPut struct {
	rest.UpdatedObjectInfo
	spec func(runtime.Object) any
	// onlyOwnership is the result for the last attempt.
	onlyOwnership bool
}

// UpdatedObject implements rest.UpdatedObjectInfo.
func (p *observedPut) UpdatedObject(ctx context.Context, old runtime.Object) (runtime.Object, error) {
	obj, err := p.UpdatedObjectInfo.UpdatedObject(ctx, old)
	p.onlyOwnership = err == nil && !IsManifest(obj) && changesOwnership(obj, old) && !p.changesContent(obj, old)
	return obj, err
}

func changesOwnership(obj, old runtime.Object) bool {
	is, was := mustMeta(obj), mustMeta(old)
	return !slices.Equal(is.GetFinalizers(), was.GetFinalizers()) ||
		!apiequality.Semantic.DeepEqual(is.GetOwnerReferences(), was.GetOwnerReferences())
}

func (p *observedPut) changesContent(obj, old runtime.Object) bool {
	is, was := mustMeta(obj), mustMeta(old)
	return !maps.Equal(is.GetLabels(), was.GetLabels()) ||
		!maps.Equal(is.GetAnnotations(), was.GetAnnotations()) ||
		!apiequality.Semantic.DeepEqual(p.spec(obj), p.spec(old))
}
