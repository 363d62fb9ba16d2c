package rescue

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
)

// compareSecret records whether the installation or the backup has the Secret of a contract.
func (p *Plan) compareSecret(ctx context.Context, item *recoverplan.Item) error {
	ref := item.Secret()
	secret := cmp.Or(p.stored[item.Ref], &stored{}).secret
	if ref == nil || !item.State.Recovered() {
		return nil
	}
	existing, err := p.rescue.Installation.Secret(ctx, *ref)
	switch {
	case err != nil:
		return err
	case existing == nil && secret == nil:
		p.facts.LacksSecret[item.Ref] = true
	case existing == nil:
		p.facts.SecretInBackup[item.Ref] = true
	case secret == nil || maps.EqualFunc(existing.Data, secret.Data, bytes.Equal):
	case item.State != recoverplan.InPlace:
		p.warnf("the Secret %s differs from the one in the backup of %s, and is kept: to use the backup's, delete it first", ref.Name, item.Ref)
	case p.rescue.Rehearsal:
		p.warnf("the Secret %s has changed since the backup of %s, so its earlier version would return", ref.Name, item.Ref)
	}
	return nil
}

// openSecret returns the object for a sealed Secret, or nil if the backup has none.
func (p *Plan) openSecret(ctx context.Context, item *recoverplan.Item, sealed []byte) (*corev1.Secret, error) {
	if sealed == nil {
		return nil, nil
	}
	r := p.rescue
	known, err := r.knownPasswords(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading its Secret requires the backups' password: %w", err)
	}
	opened, err := recovery.OpenSecret(sealed, append(r.passwords(), known...))
	if err != nil {
		return nil, err
	}
	isProject := item.Manifest != nil && view.AsDeployment(item.Manifest).IsProject()
	if opened.ArchiveOnly {
		if !isProject {
			return nil, nil
		}
		if opened.Data, err = r.CompleteProject(opened.Data); err != nil {
			return nil, err
		}
		p.warnf("the backup of %s is from an earlier release, and has no registry credentials: if the project needs them, deploy it again", item.Name)
	}
	secret := (&projects.Project{SecretRef: recoverplan.WithNamespace(*item.Secret())}).SecretWith(opened.Data)
	if !isProject {
		delete(secret.Labels, view.LabelProject)
	}
	if kind := corev1.SecretType(opened.Type); kind != corev1.SecretTypeServiceAccountToken { // That type requires annotations.
		secret.Type = kind
	}
	maps.Copy(secret.Labels, opened.Labels)
	return secret, nil
}

// knownPasswords returns the passwords that the installation has for the location.
func (r *Rescue) knownPasswords(ctx context.Context) ([]string, error) {
	if r.Location.Name == "" {
		return r.Storage.BackupPasswords(ctx)
	}
	location, err := r.Installation.Secret(ctx, r.Location)
	if location == nil {
		return nil, err
	}
	return []string{strings.TrimSpace(string(location.Data["password"]))}, nil
}
