package client

import (
	"context"
	"fmt"
)

// BackupAccess is what restic requires to read backups in the installation's backup directory.
type BackupAccess struct {
	// Repository is the path of the repository, relative to the workspace's backup directory.
	Repository string `json:"repository"`
	// Passwords contains the default password, followed by one password for each imported recovery key.
	Passwords []string `json:"passwords"`
}

// BackupAccess returns the default passwords. If g is the zero value, the repository is a
// placeholder. The receiver must be the client that serves ComputeContracts.
func (c *Client) BackupAccess(ctx context.Context, g DeclaredGuest) (access *BackupAccess, err error) {
	access = &BackupAccess{Repository: "INFRA/CONTRACT"}
	if g.Deployment != nil {
		if !g.Exists() {
			return nil, NoSuchContract(g.Deployment, fmt.Sprintf("%q", g.Contract))
		}
		access.Repository = g.Repository()
		if b := g.Deployment.Spec.BackupOf(g.Contract); b != nil && b.SecretRef != nil {
			return nil, fmt.Errorf("%s does not use the default password: read the key password of the Secret %s, and open the repository %s",
				g, b.SecretRef.Name, access.Repository)
		}
	}
	access.Passwords, err = c.Recovery().BackupPasswords(ctx)
	return access, err
}
