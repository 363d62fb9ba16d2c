package deployment

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/record"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

// EphemeralInfra returns the registry definition of EphemeralInfra.
func EphemeralInfra() registry.Kind {
	k := common("ephemeralinfras", "ephemeralinfra", v1alpha1.ShortNameEphemeralInfra, func(o runtime.Object) (*v1alpha1.InfraSpec, *v1alpha1.InfraStatus) {
		return &ephemeral(o).Spec.InfraSpec, &ephemeral(o).Status.InfraStatus
	})
	k.New = func() runtime.Object { return &v1alpha1.EphemeralInfra{} }
	k.NewList = func() runtime.Object { return &v1alpha1.EphemeralInfraList{} }
	k.Spec = func(o runtime.Object) any { return &ephemeral(o).Spec }
	k.SetSpec = func(to, from runtime.Object) { ephemeral(from).Spec.DeepCopyInto(&ephemeral(to).Spec) }
	k.SetStatus = func(to, from runtime.Object) {
		ephemeral(to).Status = v1alpha1.EphemeralInfraStatus{}
		if from != nil {
			ephemeral(from).Status.DeepCopyInto(&ephemeral(to).Status)
		}
	}
	complete := k.Complete
	k.Complete = func(ctx context.Context, o, old runtime.Object) {
		if complete(ctx, o, old); old != nil {
			record.ExtendDeadline(&ephemeral(old).ObjectMeta, &ephemeral(o).Spec, &ephemeral(o).Status)
		}
	}
	k.Validate = func(o runtime.Object) field.ErrorList {
		return orMistakes(validation.ValidateEphemeralInfraCreate(ephemeral(o)), o, k.New())
	}
	k.ValidateUpdate = func(o, old runtime.Object) field.ErrorList {
		return orMistakes(validation.ValidateEphemeralInfraUpdate(ephemeral(o), ephemeral(old)), o, old)
	}
	k.ValidateStatusUpdate = func(o, old runtime.Object) field.ErrorList {
		return validation.ValidateEphemeralInfraStatusUpdate(ephemeral(o), ephemeral(old))
	}
	k.Warnings = func(o, old runtime.Object) []string {
		if old == nil {
			return validation.InfraWarnings(&ephemeral(o).Spec.InfraSpec)
		}
		return validation.EphemeralInfraUpdateWarnings(ephemeral(o), ephemeral(old))
	}
	return k
}

func ephemeral(o runtime.Object) *v1alpha1.EphemeralInfra { return o.(*v1alpha1.EphemeralInfra) }
