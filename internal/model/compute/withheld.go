package compute

import "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"

// A user approves a contract's Secret, backups and connections for one recipient. If an edit of the record gives
// the contract another recipient, they are withheld. Each function returns false for a nil contract.

// SecretWithheld reports whether a contract's Secret is withheld. Earlier releases stored no recipient, so a
// Secret without one is never withheld.
func SecretWithheld(spec *v1alpha1.InfraSpec, c *v1alpha1.Contract) bool {
	for i := range spec.Secrets {
		if e := &spec.Secrets[i]; c != nil && e.Contract == c.Name && e.Recipient != "" {
			return e.Recipient != c.Recipient()
		}
	}
	return false
}

// BackupsWithheld reports whether a contract's backups are withheld.
func BackupsWithheld(spec *v1alpha1.InfraSpec, c *v1alpha1.Contract) bool {
	return c != nil && spec.BackupOf(c.Name) != nil && spec.BackupOf(c.Name).Recipient != c.BackupRecipient()
}

// ConnectionsWithheld reports whether a contract's connections are withheld.
func ConnectionsWithheld(spec *v1alpha1.InfraSpec, c *v1alpha1.Contract) bool {
	return c != nil && HasConnections(spec, c.Name) && Approval(spec, c.Name).Recipient != c.Recipient()
}
