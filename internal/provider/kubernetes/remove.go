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
	// firstPause and lastPause bound the time between two looks at what is to go.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// patience is how long it may take to go before the order fails. A pod whose node is lost
	// goes once somebody says that it is.
	patience = 2 * time.Minute
	// destroyAfter is how many seconds a guest has to end whose disk is removed.
	destroyAfter = 1
)

// remove what isn't kept, and wait until it is gone. It returns what there is then.
func (o *operation) remove(ctx context.Context, keep func(*observedObjects, object) bool) (*observedObjects, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("still exists after %s", patience))
	defer cancel()
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		s, err := o.see(ctx, o.ledger)
		if err != nil {
			return nil, err
		}
		var left *object
		for i := range s.all {
			is := &s.all[i]
			ours := o.ledger.has(rootOf(is))
			if ours && keep(s, *is) {
				continue
			}
			left = is
			if !ours || is.GetDeletionTimestamp() != nil {
				continue // the cluster removes it
			}
			if err := o.delete(ctx, s, *is); err != nil {
				return nil, fmt.Errorf("removing %s %s: %w", is.kind.Resource, is.GetName(), err)
			}
		}
		if left == nil {
			return s, nil
		}
		if err := o.current(ctx); err != nil {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("removing %s %s: %w", left.kind.Resource, left.GetName(), context.Cause(ctx))
		case <-time.After(pause):
		}
	}
}

// delete an object if it is still as it was read; else the next look shows what became of it.
func (o *operation) delete(ctx context.Context, s *observedObjects, is object) error {
	uid, version := is.GetUID(), is.GetResourceVersion()
	options, brief := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid, ResourceVersion: &version}}, ptr.To[int64](destroyAfter)
	destroyed := o.starts[is.GetName()] == nil
	if is.kind == pods && destroyed {
		options.GracePeriodSeconds = brief
	}
	err := o.objects.Resource(is.kind).Namespace(is.GetNamespace()).Delete(ctx, is.GetName(), options)
	if err == nil && is.kind == machines && destroyed { // KubeVirt gives it its time, unless the pod that runs it ends
		if launcher := s.launchers[uid]; launcher != nil {
			err = o.cluster.CoreV1().Pods(launcher.Namespace).Delete(ctx, launcher.Name, metav1.DeleteOptions{
				GracePeriodSeconds: brief, Preconditions: &metav1.Preconditions{UID: &launcher.UID},
			})
		}
	}
	return ignoreGone(err)
}

// ignoreGone ignores that an object isn't there any more, or is another.
func ignoreGone(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
