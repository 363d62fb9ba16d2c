package lifecycle

import (
	"k8s.io/apimachinery/pkg/types"
	metav1 "k8s.io/client-go/applyconfigurations/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	apply "socialweb.computer/infra-apiserver/pkg/generated/applyconfiguration/socialweb/v1alpha1"
)

// Labels returns the labels of a deployment's ComputeContracts. Two deployments with long names can
// get the same labels, so only the owner reference proves ownership.
func Labels(d *Deployment) map[string]string {
	return map[string]string{v1alpha1.LabelKind: d.Kind, v1alpha1.LabelName: v1alpha1.LabelValue(d.Name)}
}

// OwnerAnnotation identifies an owner on another server, where an owner reference cannot be used.
func OwnerAnnotation(kind, name string, uid types.UID) map[string]string {
	return map[string]string{v1alpha1.AnnotationOwner: kind + "/" + name + "/" + string(uid)}
}

// ApplyConfiguration returns the object to apply for a Create action. The last argument is true if
// the deployment and its ComputeContracts are on different API servers.
func ApplyConfiguration(d *Deployment, a *Action, elsewhere bool) *apply.ComputeContractApplyConfiguration {
	s := a.Spec
	spec := apply.ComputeContractSpec().
		WithBidderDIDs(s.BidderDIDs...).
		WithDenyBidderDIDs(s.DenyBidderDIDs...).
		WithSSHAuthorizedKeys(s.SSHAuthorizedKeys...).
		WithPolicyArgs(s.PolicyArgs...)
	setText(&spec.VMName, s.VMName)
	setText(&spec.UserData, s.UserData)
	setText(&spec.Policy, s.Policy)
	setText(&spec.Image, s.Image)
	setText(&spec.PowerState, s.PowerState)
	setText(&spec.RestartToken, s.RestartToken)
	setText(&spec.OnPowerOff, s.OnPowerOff)
	spec.VMReadyTimeoutSec, spec.KeepSeconds = s.VMReadyTimeoutSec, s.KeepSeconds
	if r := s.Resources; r != nil {
		spec.WithResources(&apply.ComputeResourcesApplyConfiguration{CPU: r.CPU, Memory: r.Memory, Storage: r.Storage})
	}
	for _, p := range s.Ports {
		spec.WithPorts(apply.ContractPort().WithName(p.Name).WithPort(p.Port))
	}
	if s.SecretsRef != nil {
		ref := apply.SecretReference().WithName(s.SecretsRef.Name)
		setText(&ref.Namespace, s.SecretsRef.Namespace)
		spec.WithSecretsRef(ref)
	}
	out := apply.ComputeContract(a.Name).
		WithLabels(Labels(d)).
		WithLabels(map[string]string{v1alpha1.LabelContract: a.Contract}).
		WithAnnotations(map[string]string{v1alpha1.AnnotationRequested: fingerprint(s)}).
		WithAnnotations(recordAnnotations(d)).
		WithAnnotations(checkAnnotations(d, a.Contract)).
		WithFinalizers(v1alpha1.FinalizerRelease).
		WithSpec(spec)
	if elsewhere {
		return out.WithAnnotations(OwnerAnnotation(d.Kind, d.Name, d.UID))
	}
	return out.WithOwnerReferences(metav1.OwnerReference().
		WithAPIVersion(v1alpha1.SchemeGroupVersion.String()).
		WithKind(d.Kind).WithName(d.Name).WithUID(d.UID).
		WithController(true).WithBlockOwnerDeletion(true))
}

// setText sets an optional field unless s is empty.
func setText[T ~string](field **T, s T) {
	if s != "" {
		*field = &s
	}
}
