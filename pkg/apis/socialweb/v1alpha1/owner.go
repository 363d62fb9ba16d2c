package v1alpha1

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// AnnotationOwner identifies the deployment that owns a ComputeContract stored on another server.
// Its value has the form KIND/NAME/UID. An owner reference cannot be used, because that server's
// garbage collector would not find the owner and would delete the contract.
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
