package notifier

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// A failed delivery is repeated after minRetry. The delay doubles with each further failure, up to maxRetry.
const minRetry, maxRetry = 15 * time.Second, 5 * time.Minute

// delivery tracks the requests to one receiver.
type delivery struct {
	// condition is the type of the condition that reports a failure.
	condition string
	// failure is empty unless the last attempt has failed.
	failure string
	// published is true once the condition has been updated for the current value of failure.
	published bool
	backoff   time.Duration
	next      time.Time
}

// resume takes over the failure of an earlier process, so that a restart does not hide it.
func (d *delivery) resume(repos []v1alpha1.AtprotoRepo) {
	for i := range repos {
		if c := meta.FindStatusCondition(repos[i].Status.Conditions, d.condition); c != nil {
			d.failure = c.Message
		}
	}
}

func (d *delivery) due(now time.Time) bool { return awake.Reached(d.next, now) }

// record notes the result of an attempt. After a success, the next attempt waits for the given pause.
func (d *delivery) record(ctx context.Context, err error, now time.Time, pause time.Duration) {
	previous := d.failure
	switch {
	case ctx.Err() != nil:
	case err == nil:
		d.failure, d.backoff, d.next = "", 0, now.Add(pause)
	default:
		d.backoff = min(max(2*d.backoff, minRetry), maxRetry)
		d.failure, d.next = err.Error(), now.Add(d.backoff)
		klog.FromContext(ctx).Error(err, "Failed to reach a receiver", "reason", d.condition, "retryAfter", d.backoff)
	}
	d.published = d.published && d.failure == previous
}

// publish updates the condition. Another process with other receivers can share the workspace, so
// an existing condition is changed or removed only once for each new result.
func (d *delivery) publish(ctx context.Context, c typed.SocialwebV1alpha1Interface, repos []v1alpha1.AtprotoRepo, now time.Time) {
	carrier := mainRepo(repos)
	if carrier == nil {
		return
	}
	missing := d.failure != "" && !meta.IsStatusConditionTrue(carrier.Status.Conditions, d.condition)
	if d.published && !missing {
		return
	}
	err := d.writeCondition(ctx, c, carrier.Name, now)
	if err != nil {
		klog.FromContext(ctx).V(1).Info("Failed to update a condition", "condition", d.condition, "err", err)
	}
	d.published = err == nil || apierrors.IsForbidden(err)
}

// writeCondition reads the objects again, because the mirror can lack the previous write.
func (d *delivery) writeCondition(ctx context.Context, c typed.SocialwebV1alpha1Interface, carrier string, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	repos, err := c.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range repos.Items {
		if repo := &repos.Items[i]; d.setCondition(repo, repo.Name == carrier, now) {
			if _, err := c.AtprotoRepos().UpdateStatus(ctx, repo, metav1.UpdateOptions{FieldManager: fieldManager}); err != nil {
				return err
			}
		}
	}
	return nil
}

// setCondition reports whether it has changed the object.
func (d *delivery) setCondition(repo *v1alpha1.AtprotoRepo, isCarrier bool, now time.Time) bool {
	if d.failure == "" || !isCarrier {
		return meta.RemoveStatusCondition(&repo.Status.Conditions, d.condition)
	}
	return meta.SetStatusCondition(&repo.Status.Conditions, metav1.Condition{
		Type: d.condition, Status: metav1.ConditionTrue, Reason: d.condition, Message: d.failure,
		ObservedGeneration: repo.Generation, LastTransitionTime: metav1.NewTime(now),
	})
}

// mainRepo returns the default AtprotoRepo, or else the first by name. It returns nil if there is none.
func mainRepo(repos []v1alpha1.AtprotoRepo) (first *v1alpha1.AtprotoRepo) {
	for i := range repos {
		switch repo := &repos[i]; {
		case repo.Spec.Default:
			return repo
		case first == nil || repo.Name < first.Name:
			first = repo
		}
	}
	return first
}
