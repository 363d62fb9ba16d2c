package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/conversion"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// Convert_socialweb_Infra_To_v1alpha1_Infra sets spec.private on an object that has no record. It
// does so even if the stored object lacks the field. A copy of the object therefore remains private
// wherever it is created.
//
//nolint:revive // conversion-gen looks for this name
func Convert_socialweb_Infra_To_v1alpha1_Infra(in *socialweb.Infra, out *Infra, s conversion.Scope) error {
	if err := autoConvert_socialweb_Infra_To_v1alpha1_Infra(in, out, s); err != nil {
		return err
	}
	defaultPrivate(&out.ObjectMeta, &out.Spec)
	return nil
}

// Convert_socialweb_EphemeralInfra_To_v1alpha1_EphemeralInfra marks an object without a record as
// private.
//
//nolint:revive // conversion-gen looks for this name
func Convert_socialweb_EphemeralInfra_To_v1alpha1_EphemeralInfra(in *socialweb.EphemeralInfra, out *EphemeralInfra, s conversion.Scope) error {
	if err := autoConvert_socialweb_EphemeralInfra_To_v1alpha1_EphemeralInfra(in, out, s); err != nil {
		return err
	}
	defaultPrivate(&out.ObjectMeta, &out.Spec.InfraSpec)
	return nil
}

// defaultPrivate sets spec.private to true if there is no record. It skips objects without a UID,
// which may still get a record on creation.
func defaultPrivate(meta *metav1.ObjectMeta, spec *InfraSpec) {
	if meta.UID != "" && spec.Record == nil && spec.Private == nil {
		spec.Private = new(true)
	}
}
