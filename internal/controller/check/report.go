package check

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// reportInterval is the minimum time between two reads of a guest's report by its monitor.
	reportInterval = time.Minute
	reportTimeout  = 5 * time.Second
)

// Reporter is a connection that can read the report of a guest's agent.
type Reporter interface {
	Report(ctx context.Context) (guest.Report, error)
}

// receivedReport is a report that has not been stored yet.
type receivedReport struct {
	uid    types.UID
	report compute.Report
}

// readReport reads a guest's report for the next reconcile. It returns false after a failure.
// The stored conditions then stay.
//
// The report is read only over a connection that already exists, because polling would cost a login for each idle
// guest. The host does not publish the report, because a receipt is public.
func (r *Reconciler) readReport(ctx context.Context, k key, uid types.UID, conn Reporter) bool {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	report, err := conn.Report(ctx)
	if err != nil {
		return false
	}
	r.reports.Store(k, &receivedReport{uid, compute.Report(report)})
	return true
}

// storeReport applies the last report that was read. It returns true if it has written the status.
func (r *Reconciler) storeReport(ctx context.Context, k key, c *v1alpha1.ComputeContract) (written bool, err error) {
	found, _ := r.reports.Load(k)
	received, _ := found.(*receivedReport)
	defer func() {
		if err == nil {
			r.reports.CompareAndDelete(k, found)
		}
	}()
	var report compute.Report
	switch {
	case c == nil || !keepsGuest(c):
		return false, nil
	case received != nil && received.uid == c.UID:
		report = received.report
	case isReported(c) || !compute.HasReportCondition(c):
		return false, nil
	}
	next := c.DeepCopy()
	compute.ApplyReport(next, report, r.clock.Now())
	return !equality.Semantic.DeepEqual(c.Status, next.Status), r.save(ctx, c, next)
}

// isReported reports whether anything still reads the guest's report. Otherwise its conditions could never end.
func isReported(c *v1alpha1.ComputeContract) bool {
	return len(c.Spec.Checks) > 0 || c.Annotations[v1alpha1.AnnotationRoutePorts] != "" || compute.DeclaresData(c)
}
