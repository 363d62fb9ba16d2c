package v1alpha1

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// AnnotationOwner identifies the deployment that owns a ComputeContract, if the two objects are on
// different servers. Its value has the form KIND/NAME/UID. An owner reference cannot be used in
// that case. The garbage collector on the ComputeContract's server would not find the owner, and
// would delete the ComputeContract.
const AnnotationOwner = "infra.socialweb.computer/owner"

// ControllerOf returns a reference to the controller of o, which may be on another server, or nil if
// there is none.
func ControllerOf(o metav1.Object) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(o); ref != nil {
		return ref
	}
	parts := strings.Split(o.GetAnnotations()[AnnotationOwner], "/")
	if len(parts) != 3 {
		return nil
	}
	yes := true
	return &metav1.OwnerReference{
		APIVersion: SchemeGroupVersion.String(), Kind: parts[0], Name: parts[1], UID: types.UID(parts[2]), Controller: &yes,
	}
}
