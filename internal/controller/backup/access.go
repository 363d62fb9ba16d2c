package backup

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// access contains what is required to open the repositories of a location.
type access struct {
	// secret is the zero value for the default location.
	secret    v1alpha1.SecretReference
	location  storage.Backend
	passwords []string
}

// locate returns the access to the contract's location. A tool that removes a deployment often removes
// its Secret first, so a release falls back to the last access that worked. No other task does, so that
// removing a Secret still stops backups and restores.
func (p *pass) locate(ctx context.Context) (access, error) {
	ref := p.c.Spec.Backup.SecretRef
	location, passwords, err := p.Storage.Locate(ctx, p.key.Workspace, ref)
	switch {
	case ref == nil:
		return access{location: location, passwords: passwords}, err
	case err == nil || p.task != taskFinish:
		return access{secret: *ref, location: location, passwords: passwords}, err
	case p.memory.lastAccess.secret == *ref:
		return p.memory.lastAccess, nil
	}
	return access{}, problemf(v1alpha1.ReasonStorageUnavailable, "the final backup of %s cannot use %s; restore that Secret and "+
		"the controller's permission to read it: %v", contractName(p.c), locationName(p.c), err)
}

// cache returns nil if the task must verify what the storage contains now. That includes a release, after which no guest
// can send lost data again.
func (p *pass) cache() *repository.Cache {
	if p.task == taskMaintain || p.task == taskReadBack || p.task == taskFinish {
		return nil
	}
	return &p.downloads
}
