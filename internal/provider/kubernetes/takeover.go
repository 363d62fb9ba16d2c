package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// takeOver takes ownership of the objects that unfinished provider calls left behind. It transfers
// the objects to this call's root ConfigMap, and then deletes the earlier roots. The earlier calls
// may still be running, but they cannot change anything after takeOver returns.
func (o *operation) takeOver(ctx context.Context) error {
	last := len(o.ledger.Roots) - 1
	if last == 0 {
		return nil
	}
	own := o.ledger.Roots[last]
	for again := true; again; {
		again = false
		s, err := o.listObjects(ctx, o.ledger)
		if err != nil {
			return err
		}
		for _, obj := range s.all {
			if owner := rootOf(obj); owner == own.UID || !o.ledger.hasRoot(owner) {
				continue // An object with an unknown root will be garbage collected, or belongs to another call.
			}
			err := o.move(ctx, obj, own)
			if apierrors.IsConflict(err) { // Usually the object's status has changed.
				again = true
				continue
			}
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("taking over %s %s: %w", obj.kind.Resource, obj.GetName(), err)
			}
		}
	}
	if err := o.checkCurrent(ctx); err != nil {
		return err
	}
	for _, old := range o.ledger.Roots[:last] {
		if err := o.removeRoot(ctx, old); err != nil {
			return err
		}
	}
	o.ledger.Roots = o.ledger.Roots[last:]
	return o.save(ctx)
}

// move makes a root the owner of an object, unless the object has changed since it was read.
func (o *operation) move(ctx context.Context, obj object, to root) error {
	return o.patchMeta(ctx, obj, map[string]any{"ownerReferences": []metav1.OwnerReference{to.owner()}})
}

// patchMeta merges fields into the metadata of an object. It returns a conflict if the object has changed
// since it was read.
func (p *Provider) patchMeta(ctx context.Context, obj object, fields map[string]any) error {
	fields["uid"], fields["resourceVersion"] = obj.GetUID(), obj.GetResourceVersion()
	patch, err := json.Marshal(map[string]any{"metadata": fields})
	if err != nil {
		return err
	}
	_, err = p.objects.Resource(obj.kind).Namespace(obj.GetNamespace()).Patch(ctx, obj.GetName(), types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}
