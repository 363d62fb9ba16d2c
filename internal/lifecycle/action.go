package lifecycle

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Verb is the type of an Action.
type Verb string

const (
	// Create creates a ComputeContract with server-side apply, without forcing ownership of its
	// fields.
	Create Verb = "Create"
	// Release sets spec.release of a ComputeContract.
	Release Verb = "Release"
	// SetPower sets the power request of a ComputeContract.
	SetPower Verb = "SetPower"
	// SetBaseline sets AnnotationBaseline on a ComputeContract.
	SetBaseline Verb = "SetBaseline"
	// SetData applies the difference between Seen and Edited to a ComputeContract, if its
	// resourceVersion is unchanged. The difference covers data, backup, dataRole, checks, release and annotations.
	SetData Verb = "SetData"
	// RequestProbe sets a condition on the ComputeContract. That condition asks the requester to
	// confirm that the guest is unreachable.
	RequestProbe Verb = "RequestProbe"
	// Delete deletes a ComputeContract if its UID matches.
	Delete Verb = "Delete"
	// Forget removes the finalizer from a finished ComputeContract that is being deleted.
	Forget Verb = "Forget"
	// RemoveFinalizer removes the deployment's finalizer.
	RemoveFinalizer Verb = "RemoveFinalizer"
	// End deletes the deployment if its UID matches.
	End Verb = "End"
	// AddFinalizer adds the deployment's finalizer. This happens before the status is written, so
	// this verb never appears in an Action.
	AddFinalizer Verb = "AddFinalizer"
)

// Action is an API call to make after the next status is written.
type Action struct {
	// Do is the type of the action.
	Do Verb
	// Name is the name of the ComputeContract. It is empty for RemoveFinalizer and End.
	Name string
	// UID is the UID of the ComputeContract. It is empty for Create.
	UID types.UID
	// Contract is the name of the contract in the deployment.
	Contract string
	// Spec is the spec for Create.
	Spec *v1alpha1.ComputeContractSpec
	// Power is the power request for SetPower.
	Power v1alpha1.AwardPower
	// Baseline is the value for SetBaseline. For Create, it is set together with Requested.
	Baseline string
	// Notice is the value of annotation.Notice for Create.
	Notice string
	// Requested is the fingerprint of the contract, if the spec for Create excludes a host that the
	// contract permits.
	Requested string
	// Confirm is true if the action must not be based on a stale copy of the deployment. The caller
	// must write the status before it applies the action, even if the status is unchanged. That
	// write fails with a Conflict if the caller's copy is stale.
	Confirm bool
	// Seen is the observed ComputeContract, for Forget, RequestProbe and SetData.
	Seen *v1alpha1.ComputeContract
	// Edited is the changed copy of Seen, for SetData.
	Edited *v1alpha1.ComputeContract
	// Conditions are the conditions for RequestProbe.
	Conditions []metav1.Condition
}
