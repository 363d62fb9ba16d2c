package kubernetes

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	// firstPause and lastPause are the minimum and maximum intervals for polling the cluster.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// removeTimeout is how long a provider call waits for objects to be deleted. A pod on an
	// unreachable node remains until the node is declared lost.
	removeTimeout = 2 * time.Minute
	// destroyAfter is the termination grace period, in seconds, for a guest that is deleted
	// together with its disk.
	destroyAfter = 1
)

// remove deletes the objects for which keep returns false, and waits until they are gone. It
// returns the remaining objects.
func (o *operation) remove(ctx context.Context, keep func(*observedObjects, object) bool) (*observedObjects, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, removeTimeout, fmt.Errorf("still exists after %s", removeTimeout))
	defer cancel()
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		s, err := o.listObjects(ctx, o.ledger)
		if err != nil {
			return nil, err
		}
		var left *object
		for i := range s.all {
			obj := &s.all[i]
			owned := o.ledger.hasRoot(rootOf(obj))
			if owned && keep(s, *obj) {
				continue
			}
			left = obj
			if !owned || obj.GetDeletionTimestamp() != nil {
				continue // The cluster will delete it.
			}
			if err := o.delete(ctx, s, *obj); err != nil {
				return nil, fmt.Errorf("removing %s %s: %w", obj.kind.Resource, obj.GetName(), err)
			}
		}
		if left == nil {
			return s, nil
		}
		if err := o.checkCurrent(ctx); err != nil {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("removing %s %s: %w", left.kind.Resource, left.GetName(), context.Cause(ctx))
		case <-time.After(pause):
		}
	}
}

// delete deletes an object unless it has changed since it was read. If the object has changed, the
// caller reads it again in its next poll.
func (o *operation) delete(ctx context.Context, s *observedObjects, obj object) error {
	uid, version := obj.GetUID(), obj.GetResourceVersion()
	options, brief := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid, ResourceVersion: &version}}, ptr.To[int64](destroyAfter)
	destroyed := o.starts[obj.GetName()] == nil && o.ledger.KeptUntil.IsZero()
	if obj.kind == pods && destroyed {
		options.GracePeriodSeconds = brief
	}
	err := o.objects.Resource(obj.kind).Namespace(obj.GetNamespace()).Delete(ctx, obj.GetName(), options)
	if err == nil && obj.kind == machines && destroyed { // KubeVirt waits for the full grace period unless the launcher is deleted.
		if launcher := s.launchers[uid]; launcher != nil {
			err = o.cluster.CoreV1().Pods(launcher.Namespace).Delete(ctx, launcher.Name, metav1.DeleteOptions{
				GracePeriodSeconds: brief, Preconditions: &metav1.Preconditions{UID: &launcher.UID},
			})
		}
	}
	return ignoreGone(err)
}

// ignoreGone returns nil if the error means that the object was deleted or has changed.
func ignoreGone(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
