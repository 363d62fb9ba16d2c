package lifecycle

import (
	"cmp"

	"k8s.io/apimachinery/pkg/types"
	metav1 "k8s.io/client-go/applyconfigurations/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/annotation"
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
	setText(&spec.Prepare, s.Prepare)
	setText(&spec.Policy, s.Policy)
	setText(&spec.Image, s.Image)
	setText(&spec.Architecture, s.Architecture)
	setText(&spec.Isolation, s.Isolation)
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
		spec.WithSecretsRef(secretReference(s.SecretsRef))
	}
	out := apply.ComputeContract(a.Name).
		WithLabels(Labels(d)).
		WithLabels(map[string]string{v1alpha1.LabelContract: a.Contract}).
		WithAnnotations(map[string]string{v1alpha1.AnnotationRequested: cmp.Or(a.Requested, fingerprint(s))}).
		WithAnnotations(recordAnnotations(d)).
		WithAnnotations(checkAnnotations(d, a.Contract)).
		WithFinalizers(v1alpha1.FinalizerRelease).
		WithSpec(spec)
	if a.Baseline != "" {
		out.WithAnnotations(map[string]string{v1alpha1.AnnotationBaseline: a.Baseline})
	}
	if a.Notice != "" {
		out.WithAnnotations(map[string]string{annotation.Notice: a.Notice})
	}
	if d.connects(a.Contract) {
		out.WithAnnotations(map[string]string{v1alpha1.AnnotationConnected: "true"})
	}
	if s.Data != nil {
		applyData(spec, s)
		out.WithAnnotations(map[string]string{v1alpha1.AnnotationCreatedWithData: "true"})
	}
	if elsewhere {
		return out.WithAnnotations(OwnerAnnotation(d.Kind, d.Name, d.UID))
	}
	return out.WithOwnerReferences(metav1.OwnerReference().
		WithAPIVersion(v1alpha1.SchemeGroupVersion.String()).
		WithKind(d.Kind).WithName(d.Name).WithUID(d.UID).
		WithController(true).WithBlockOwnerDeletion(true))
}

// applyData copies data, backup and dataRole.
func applyData(to *apply.ComputeContractSpecApplyConfiguration, s *v1alpha1.ComputeContractSpec) {
	data := apply.ContractData().WithPaths(s.Data.Paths...).WithExclude(s.Data.Exclude...)
	data.EverySeconds, data.KeepDays, data.MaxPauseSeconds, data.MaxSize = s.Data.EverySeconds, s.Data.KeepDays, s.Data.MaxPauseSeconds, s.Data.MaxSize
	setText(&data.From, s.Data.From)
	setText(&data.Prepare, s.Data.Prepare)
	setText(&data.RestoreToken, s.Data.RestoreToken)
	backup := apply.BackupLocation().WithRepository(s.Backup.Repository)
	setText(&backup.Latest, s.Backup.Latest)
	if s.Backup.FromApplied {
		backup.WithFromApplied(true)
	}
	if s.Backup.SecretRef != nil {
		backup.WithSecretRef(secretReference(s.Backup.SecretRef))
	}
	to.WithData(data).WithBackup(backup).WithDataRole(s.DataRole)
}

func secretReference(from *v1alpha1.SecretReference) *apply.SecretReferenceApplyConfiguration {
	ref := apply.SecretReference().WithName(from.Name)
	setText(&ref.Namespace, from.Namespace)
	return ref
}

// setText sets an optional field unless s is empty.
func setText[T ~string](field **T, s T) {
	if s != "" {
		*field = &s
	}
}
