package deployment

import (
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

// Infra returns the registry definition of Infra.
func Infra() registry.Kind {
	k := common("infras", "infra", v1alpha1.ShortNameInfra, func(o runtime.Object) (*v1alpha1.InfraSpec, *v1alpha1.InfraStatus) {
		return &infra(o).Spec, &infra(o).Status
	})
	k.New = func() runtime.Object { return &v1alpha1.Infra{} }
	k.NewList = func() runtime.Object { return &v1alpha1.InfraList{} }
	k.Spec = func(o runtime.Object) any { return &infra(o).Spec }
	k.SetSpec = func(to, from runtime.Object) { infra(from).Spec.DeepCopyInto(&infra(to).Spec) }
	k.SetStatus = func(to, from runtime.Object) {
		infra(to).Status = v1alpha1.InfraStatus{}
		if from != nil {
			infra(from).Status.DeepCopyInto(&infra(to).Status)
		}
	}
	k.Validate = func(o runtime.Object) field.ErrorList {
		return orMistakes(validation.ValidateInfraCreate(infra(o)), o, k.New())
	}
	k.ValidateUpdate = func(o, old runtime.Object) field.ErrorList {
		return orMistakes(validation.ValidateInfraUpdate(infra(o), infra(old)), o, old)
	}
	k.ValidateStatusUpdate = func(o, old runtime.Object) field.ErrorList {
		return validation.ValidateInfraStatusUpdate(infra(o), infra(old))
	}
	k.Warnings = func(o, old runtime.Object) []string {
		if old == nil {
			return validation.InfraWarnings(&infra(o).Spec)
		}
		return validation.InfraUpdateWarnings(infra(o), infra(old))
	}
	return k
}

func infra(o runtime.Object) *v1alpha1.Infra { return o.(*v1alpha1.Infra) }
