package hosting

import (
	"context"
	"slices"
	"time"

	apiresource "k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/hosting/decision"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// The time between two measurements of a deployment's disks quadruples within these limits while their size is
	// stable. The providers' guard against a full volume does not depend on these measurements.
	usageInterval, maxUsageInterval = time.Minute, 16 * time.Minute
	// usageDelay is the time between a change of a deployment's phase and the next measurement. The
	// delay keeps the status write away from the hand-over of a new guest.
	usageDelay = time.Second
	// usageUnit is the unit to which a measurement is rounded up.
	usageUnit = 1 << 20
	// usageTolerancePercent is how far a measurement can differ from the status without causing a write.
	usageTolerancePercent = 1
)

// usageChanged schedules a measurement if a deployment is new to this controller or has a new phase.
func (c *Controller) usageChanged(was, is any) {
	d, ok := is.(*v1alpha1.ManagedDeployment)
	if !ok {
		return
	}
	if before, ok := was.(*v1alpha1.ManagedDeployment); !ok || before.Status.Phase != d.Status.Phase || len(before.Status.Guests) != len(d.Status.Guests) {
		c.usageQueue.AddWithin(Key{framework.WorkspaceOf(d), d.Name}, usageDelay)
	}
}

// reconcileUsage measures a deployment's disks, and writes the result to the status. It has its own
// queue, so a slow measurement delays no guest. It requires no lease, because it changes no guest.
func (r *Reconciler) reconcileUsage(ctx context.Context, k Key) (time.Time, error) {
	d := r.cached(k)
	if d == nil || d.DeletionTimestamp != nil || len(d.Status.Guests) == 0 || decision.OnOtherHost(d, r.host) {
		delete(r.usageIntervals, k)
		return time.Time{}, nil
	}
	meter, ok := r.providers[d.Spec.Provider].(provider.DiskMeter)
	if !ok {
		return time.Time{}, nil
	}
	measured, err := meter.DiskUsage(ctx, deploymentOf(k, d).Ref)
	next := r.clock.Now().Add(usageInterval)
	r.failures.Report(ctx, err, "Failed to measure the guests' disks", k)
	if err != nil { // The status keeps the previous measurement.
		return next, nil //nolint:nilerr // the next measurement is the retry
	}
	updated, changed := *d, false
	updated.Status.Guests = slices.Clone(d.Status.Guests)
	for i := range updated.Status.Guests {
		g := &updated.Status.Guests[i]
		switch bytes, known := measured[g.Name]; {
		case !known && g.DiskUsage != nil:
			g.DiskUsage, changed = nil, true
		case known && usageDiffers(g.DiskUsage, bytes):
			g.DiskUsage, changed = apiresource.NewQuantity((bytes+usageUnit-1)/usageUnit*usageUnit, apiresource.BinarySI), true
		}
	}
	if !changed {
		r.usageIntervals[k] = min(4*max(r.usageIntervals[k], usageInterval), maxUsageInterval)
		return r.clock.Now().Add(r.usageIntervals[k]), nil
	}
	delete(r.usageIntervals, k)
	_, err = r.api.UpdateStatus(ctx, &updated)
	return next, framework.IgnoreGone(err)
}

// usageDiffers reports whether a measurement differs enough from the reported value to justify a
// status write.
func usageDiffers(reported *apiresource.Quantity, bytes int64) bool {
	if reported == nil {
		return true
	}
	was := reported.Value()
	return max(was-bytes, bytes-was) > max(usageUnit, was/100*usageTolerancePercent)
}
