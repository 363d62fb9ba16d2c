package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// labelKept marks a claim as a kept disk. Its value is the result of keptKey.
	labelKept = "hosting.socialweb.computer/kept"
	// annotationKept contains the provider.KeptDisk of a claim as JSON.
	annotationKept = "hosting.socialweb.computer/kept"
	// annotationFence is set to a random value in order to change a claim's resourceVersion. See
	// fenceUndelete.
	annotationFence = "hosting.socialweb.computer/fence"
	// maxEntry is the maximum size of annotationKept in bytes. All annotations must fit in 256 KiB.
	maxEntry = 128 << 10
)

// keptKey identifies a kept disk among those of all workspaces.
func keptKey(workspace, id string) string {
	return anchorName(provider.Ref{Workspace: workspace, Identity: id})
}

// keptClaim is a claim that is a kept disk.
type keptClaim struct {
	object
	disk provider.KeptDisk
}

// encodeEntry returns the value of annotationKept. A disk's plan with many long SSH keys can be too
// large for an annotation. Such a plan is stored in the anchor ConfigMap instead.
func (o *operation) encodeEntry(ctx context.Context, disk *provider.KeptDisk) (string, error) {
	content, err := json.Marshal(disk)
	if err != nil || len(content) <= maxEntry {
		return string(content), err
	}
	o.ledger.HoldsPlan = true
	if err := o.save(ctx); err != nil {
		return "", err
	}
	short := *disk
	short.Plan = nil
	content, err = json.Marshal(&short)
	return string(content), err
}

// decodeEntry returns the KeptDisk in a claim's annotationKept, or nil if the annotation is missing
// or invalid.
func (p *Provider) decodeEntry(ctx context.Context, claim metav1.Object) (*provider.KeptDisk, error) {
	disk := &provider.KeptDisk{}
	if json.Unmarshal([]byte(claim.GetAnnotations()[annotationKept]), disk) != nil {
		return nil, nil //nolint:nilerr // such a claim is never deleted, and must not hide the others
	}
	if disk.Plan == nil {
		_, l, err := p.read(ctx, disk.Ref)
		if err != nil || l.Plan == nil {
			return nil, err
		}
		disk.Plan = l.Plan
	}
	return disk, nil
}

// listKept returns the kept claims that match a label selector, except those that are being deleted.
func (p *Provider) listKept(ctx context.Context, selector string) ([]keptClaim, error) {
	list, err := p.objects.Resource(claims).Namespace(p.config.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("kept claims: %w", err)
	}
	var kept []keptClaim
	for i := range list.Items {
		claim := &list.Items[i]
		disk, err := p.decodeEntry(ctx, claim)
		if err != nil {
			return nil, err
		}
		if disk != nil && claim.DeletionTimestamp == nil {
			kept = append(kept, keptClaim{object{claims, claim}, *disk})
		}
	}
	return kept, nil
}

// findKept returns the kept claim with an ID, or nil.
func (p *Provider) findKept(ctx context.Context, workspace, id string) (*keptClaim, error) {
	kept, err := p.listKept(ctx, labelKept+"="+keptKey(workspace, id))
	if len(kept) == 0 {
		return nil, err
	}
	return &kept[0], nil
}

// Kept implements provider.Keeper. The size of a disk is the storage that its claim requests.
func (p *Provider) Kept(ctx context.Context) ([]provider.KeptDisk, error) {
	kept, err := p.listKept(ctx, labelKept)
	disks := make([]provider.KeptDisk, len(kept))
	for i := range kept {
		disks[i] = kept[i].disk
	}
	return disks, err
}

// DeleteKept implements provider.Keeper. The cluster deletes the claim's Secret.
func (p *Provider) DeleteKept(ctx context.Context, disk *provider.KeptDisk) error {
	for {
		kept, err := p.findKept(ctx, disk.Workspace, disk.ID)
		if kept == nil || kept.disk.Ref != disk.Ref {
			return err
		}
		unchanged := &metav1.Preconditions{UID: new(kept.GetUID()), ResourceVersion: new(kept.GetResourceVersion())}
		err = p.objects.Resource(claims).Namespace(p.config.Namespace).Delete(ctx, kept.GetName(), metav1.DeleteOptions{Preconditions: unchanged})
		if !apierrors.IsConflict(err) {
			return ignoreGone(err)
		}
	}
}

// listKeptSecrets adds the Secrets of undeleted claims to s. These Secrets are not in s.all,
// because no root ConfigMap owns them.
func (p *Provider) listKeptSecrets(ctx context.Context, s *observedObjects) error {
	for name, claim := range s.claims {
		secret, err := p.objects.Resource(secrets).Namespace(p.config.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("secrets: %w", err)
		}
		if err == nil && rootOf(secret) == claim.UID {
			s.secrets[name] = secret
		}
	}
	return nil
}
