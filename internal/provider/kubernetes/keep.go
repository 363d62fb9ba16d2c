package kubernetes

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

var _ provider.Keeper = (*Provider)(nil)

// Keep implements provider.Keeper.
func (p *Provider) Keep(ctx context.Context, r provider.Ref, token int64, until time.Time) error {
	return p.endGuests(ctx, r, token, func(l *ledger) error {
		s, err := p.listObjects(ctx, l)
		if err != nil {
			return err
		}
		if l.Undeleting() {
			if _, err := p.inherit(ctx, l, s, nil); err != nil {
				return err
			}
		}
		l.BeginKeep(until, l.keepable(s) != nil)
		return nil
	})
}

// keepable returns the claim of the ledger's only guest. It returns nil if there is no claim that
// can be kept.
func (l *ledger) keepable(s *observedObjects) *corev1.PersistentVolumeClaim {
	g := l.OnlyGuest()
	if g == nil {
		return nil
	}
	claim := s.claims[objectName(&l.Ledger, g)]
	if lost(claim) || claim.DeletionTimestamp != nil || !l.hasRoot(rootOf(claim)) {
		return nil
	}
	return claim
}

// keepDisk deletes all objects of a guest except the claim and the Secret, which it detaches from
// the deployment.
func (o *operation) keepDisk(ctx context.Context, disk *provider.KeptDisk) error {
	name := objectName(&o.ledger.Ledger, o.ledger.OnlyGuest())
	for {
		s, err := o.remove(ctx, func(_ *observedObjects, obj object) bool {
			return obj.GetName() == name && (obj.kind == claims || obj.kind == secrets)
		})
		if err != nil {
			return err
		}
		claim := o.ledger.keepable(s)
		if claim == nil { // An earlier call has already kept the disk.
			return nil
		}
		if err := o.detach(ctx, claim, s.secrets[name], disk); !apierrors.IsConflict(err) {
			return err
		}
	}
}

// detach makes a claim the owner of its Secret, and then turns the claim into a kept disk.
func (o *operation) detach(ctx context.Context, claim *corev1.PersistentVolumeClaim, secret *metav1.PartialObjectMetadata, disk *provider.KeptDisk) error {
	if secret != nil && rootOf(secret) != claim.UID {
		owner := metav1.OwnerReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: claim.Name, UID: claim.UID, Controller: new(true)}
		if err := o.patchMeta(ctx, object{secrets, secret}, map[string]any{
			"ownerReferences": []metav1.OwnerReference{owner}, "labels": map[string]any{labelDeployment: nil, labelGuest: nil},
		}); err != nil {
			return fmt.Errorf("keeping Secret %s: %w", secret.Name, err)
		}
	}
	disk.Bytes = claim.Spec.Resources.Requests.Storage().Value()
	entry, err := o.encodeEntry(ctx, disk)
	if err != nil {
		return err
	}
	if err := o.patchMeta(ctx, object{claims, claim}, map[string]any{
		"ownerReferences": nil,
		"labels":          map[string]any{labelDeployment: nil, labelGuest: nil, labelKept: keptKey(disk.Workspace, disk.ID)},
		"annotations":     map[string]any{annotationKept: entry, annotationEnd: nil},
	}); err != nil {
		return fmt.Errorf("keeping claim %s: %w", claim.Name, err)
	}
	return nil
}

// Undelete implements provider.Keeper.
func (p *Provider) Undelete(ctx context.Context, d *provider.Deployment, token int64) error {
	for {
		// Read the claim before this call passes the fencing check. This call later patches the
		// claim, on the condition that the claim has not changed since the read. A newer call can
		// therefore make the patch fail by changing the claim. See fenceUndelete.
		var kept *keptClaim
		o, err := p.admit(ctx, d.Ref, token, func(l *ledger) (err error) {
			kept, err = p.beginUndelete(ctx, l, d)
			return err
		})
		if err != nil {
			return err
		}
		if kept != nil {
			if err = o.assign(ctx, kept, d); apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
				continue
			}
		}
		if err == nil {
			err = o.takeOver(ctx)
		}
		return o.end(ctx, err)
	}
}

// beginUndelete returns the kept claim that must be assigned to the deployment. It returns nil if
// an earlier call has already assigned the claim.
func (p *Provider) beginUndelete(ctx context.Context, l *ledger, d *provider.Deployment) (*keptClaim, error) {
	resumed := l.Undeleting()
	if done, err := l.BeginUndelete(d); done || err != nil {
		return nil, err
	}
	kept, err := p.findKept(ctx, l.Workspace, l.KeptDisk)
	switch {
	case err != nil:
		return nil, err
	case kept != nil:
		return kept, l.CheckKept(&kept.disk)
	case resumed:
		s, err := p.listObjects(ctx, l)
		if err != nil {
			return nil, err
		}
		if found, err := p.inherit(ctx, l, s, d); found || err != nil {
			return nil, err
		}
	}
	return nil, l.CheckKept(nil)
}

// assign gives a kept PersistentVolumeClaim to d as its disk. It does not remove annotationKept,
// because inherit() reads that annotation.
func (o *operation) assign(ctx context.Context, kept *keptClaim, d *provider.Deployment) error {
	meta, err := o.meta(o.ledger.Ref, kept.GetName())
	if err != nil {
		return err
	}
	if err := o.patchMeta(ctx, kept.object, map[string]any{
		"ownerReferences": []metav1.OwnerReference{o.ledger.Roots[len(o.ledger.Roots)-1].owner()},
		"labels":          map[string]any{labelDeployment: meta.Labels[labelDeployment], labelGuest: kept.disk.Plan.Guests[0].Name, labelKept: nil},
		"annotations":     meta.Annotations,
	}); err != nil {
		return err
	}
	o.ledger.Machines = isMachine(kept)
	return o.ledger.Inherit(&kept.disk, d)
}

// inherit checks whether an interrupted Undelete call has already assigned the kept claim to the
// deployment. If so, inherit copies the kept disk's details into the ledger and returns true.
func (p *Provider) inherit(ctx context.Context, l *ledger, s *observedObjects, d *provider.Deployment) (bool, error) {
	for _, claim := range s.claims {
		disk, err := p.decodeEntry(ctx, claim)
		if err != nil {
			return false, err
		}
		if disk != nil {
			l.Machines = isMachine(claim)
			return true, l.Inherit(disk, d)
		}
	}
	return false, nil
}

// fenceUndelete stops an unfinished Undelete call from assigning a kept claim. It changes the
// claim's resourceVersion, so that the conditional patch of that call fails. Otherwise the call
// could assign the claim to a deleted root ConfigMap, and the cluster's garbage collector would
// delete the disk.
func (p *Provider) fenceUndelete(ctx context.Context, l *ledger) error {
	for {
		kept, err := p.findKept(ctx, l.Workspace, l.KeptDisk)
		if kept == nil {
			return err
		}
		err = p.patchMeta(ctx, kept.object, map[string]any{"annotations": map[string]string{annotationFence: rand.Text()}})
		if !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			return err
		}
	}
}
