package recoverplan

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// lacksPrivateFields reports whether an Infra with backups has only what its record contains.
func lacksPrivateFields(infra *v1alpha1.Infra) bool {
	return infra.Status.Record != nil && len(infra.Spec.Backups) == 0
}

// completed returns a public Infra with the private fields of its manifest. It names the recipients that the manifest
// has approved, so that a later edit of the record still requires `kubectl infra agree`.
func completed(existing, manifest *v1alpha1.Infra) *v1alpha1.Infra {
	infra, m := existing.DeepCopy(), manifest.DeepCopy()
	infra.Labels, infra.Annotations = labels.Merge(m.Labels, infra.Labels), labels.Merge(m.Annotations, infra.Annotations)
	compute.MarkRestored(&infra.ObjectMeta) // The contracts stay as the record has them.
	spec := &infra.Spec
	if spec.Record != nil && m.Spec.Record != nil {
		spec.Private = cmp.Or(spec.Private, m.Spec.Private)
	}
	lacks := func(contract string) bool {
		return contractOf(infra, contract) == nil || contractOf(m, contract) == nil
	}
	for _, e := range m.Spec.Secrets {
		if !lacks(e.Contract) && compute.SecretOf(spec, e.Contract) == nil {
			e.Recipient = cmp.Or(e.Recipient, contractOf(m, e.Contract).Recipient())
			spec.Secrets = append(spec.Secrets, e)
		}
	}
	for _, e := range m.Spec.Backups {
		if !lacks(e.Contract) {
			e.Recipient = cmp.Or(e.Recipient, contractOf(m, e.Contract).BackupRecipient())
			spec.Backups = append(spec.Backups, e)
		}
	}
	if len(spec.Routes) == 0 {
		spec.Routes = slices.DeleteFunc(m.Spec.Routes, func(r v1alpha1.Route) bool { return lacks(r.Contract) })
	}
	if len(spec.TCPRoutes) == 0 {
		spec.TCPRoutes = slices.DeleteFunc(m.Spec.TCPRoutes, func(r v1alpha1.TCPRoute) bool { return lacks(r.Contract) })
	}
	if len(spec.Checks) == 0 {
		spec.Checks = slices.DeleteFunc(m.Spec.Checks, func(c v1alpha1.Check) bool { return lacks(c.Contract) })
	}
	if len(spec.Connections) == 0 {
		spec.Connections = slices.DeleteFunc(m.Spec.Connections, func(c v1alpha1.Connection) bool { return lacks(c.From) || lacks(c.To) })
		spec.Approvals = approvals(infra, m)
	}
	spec.ReplaceUnreachableAfterSeconds = cmp.Or(spec.ReplaceUnreachableAfterSeconds, m.Spec.ReplaceUnreachableAfterSeconds)
	return infra
}

// approvals returns the entries that approve the connections of a completed Infra only as its manifest does.
func approvals(infra, manifest *v1alpha1.Infra) []v1alpha1.ContractApproval {
	all := infra.Spec.Approvals
	for i := range manifest.Spec.Contracts {
		if c := &manifest.Spec.Contracts[i]; compute.HasConnections(&infra.Spec, c.Name) {
			entry := compute.Approval(&infra.Spec, c.Name)
			entry.Contract, entry.Recipient = c.Name, cmp.Or(compute.Approval(&manifest.Spec, c.Name).Recipient, c.Recipient())
			all = append(slices.DeleteFunc(all, func(a v1alpha1.ContractApproval) bool { return a.Contract == c.Name }), entry)
		}
	}
	return all
}
