package compute

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Unapproved is a recipient that matches no contract. With it, a write adds an entry to spec.secrets or
// spec.backups without approving the contract.
const Unapproved = "unapproved"

// Manifest returns the object with which a user creates an Infra again. It has no share links, and it
// approves no edit that was waiting for approval.
func Manifest(infra *v1alpha1.Infra) *v1alpha1.Infra {
	m := &v1alpha1.Infra{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "Infra"},
		ObjectMeta: metav1.ObjectMeta{Name: infra.Name, Labels: userKeys(infra.Labels), Annotations: userKeys(infra.Annotations)},
		Spec:       *infra.Spec.DeepCopy(),
	}
	contracts := map[string]v1alpha1.Contract{}
	for _, c := range m.Spec.Contracts {
		contracts[c.Name] = c
	}
	for i, entry := range m.Spec.Secrets {
		c := contracts[entry.Contract]
		m.Spec.Secrets[i].Recipient = carriedRecipient(entry.Recipient, c.Recipient())
	}
	for i, entry := range m.Spec.Backups {
		c := contracts[entry.Contract]
		m.Spec.Backups[i].Recipient = carriedRecipient(entry.Recipient, c.BackupRecipient())
	}
	// An edit of the record can have removed a contract, and a new Infra must not name it.
	m.Spec.Connections = slices.DeleteFunc(m.Spec.Connections, func(c v1alpha1.Connection) bool {
		return contracts[c.From].Name == "" || contracts[c.To].Name == ""
	})
	m.Spec.Approvals = nil
	for _, entry := range infra.Spec.Approvals {
		if c := contracts[entry.Contract]; carriedRecipient(entry.Recipient, c.Recipient()) != "" {
			m.Spec.Approvals = append(m.Spec.Approvals, v1alpha1.ContractApproval{Contract: entry.Contract, Recipient: Unapproved})
		}
	}
	for i := range m.Spec.Routes {
		m.Spec.Routes[i].Links = nil
	}
	return m
}

func carriedRecipient(approved, current string) string {
	if approved == "" || approved == current {
		return ""
	}
	return Unapproved
}

// userKeys omits the labels or annotations that describe the original object. The configuration that
// kubectl last applied can contain share links. A dismissed loss stays dismissed, because its remedy would discard newer data.
func userKeys(all map[string]string) map[string]string {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(key, _ string) bool {
		domain, _, _ := strings.Cut(key, "/")
		describes := domain == "infra.socialweb.computer" || domain == "kcp.io" || domain == "kubectl.kubernetes.io"
		return describes && key != v1alpha1.AnnotationDismissedLosses
	})
	return kept
}

// SecretOf returns the Secret that a spec binds to a contract, or nil.
func SecretOf(spec *v1alpha1.InfraSpec, contract string) *v1alpha1.SecretReference {
	for i := range spec.Secrets {
		if spec.Secrets[i].Contract == contract {
			return &spec.Secrets[i].SecretRef
		}
	}
	return nil
}

// MarkRestored tells the server that the next write of a deployment puts back what it had. Do not mark a write
// that moves a script from a private deployment to a public one.
func MarkRestored(deployment *metav1.ObjectMeta) {
	metav1.SetMetaDataAnnotation(deployment, model.AnnotationRestored, "true")
}

// StageManifest changes a manifest so that its creation rents no guest, and returns the number of contracts that
// were requested. A record that may still exist would replace the staged contracts, so such an Infra becomes private.
func StageManifest(infra *v1alpha1.Infra) (requested int) {
	MarkRestored(&infra.ObjectMeta)
	for i := range infra.Spec.Contracts {
		if c := &infra.Spec.Contracts[i]; c.State == v1alpha1.ContractRequested {
			c.State = v1alpha1.ContractStaged
			requested++
		}
	}
	if r := infra.Spec.Record; r == nil || r.URI != "" || r.DeletionPolicy == v1alpha1.DeletionRetain {
		MakePrivate(&infra.Spec)
	}
	return requested
}

// MakePrivate changes a spec so that no record receives it.
func MakePrivate(spec *v1alpha1.InfraSpec) { spec.Record, spec.Private = nil, new(true) }
