package hosting

import (
	"context"
	"sync"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/util/guestsize"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// handleTimeout is how long a log line waits for the tenant's handle.
const handleTimeout = 3 * time.Second

// guestLog logs the start and the end of a deployment's guests, with their tenant and size. Each
// line follows a write that succeeds only once, so a restarted controller repeats no line.
type guestLog struct {
	// handle is Config.Handle.
	handle func(ctx context.Context, did string) string
	// pending counts the lines that wait for a handle.
	pending sync.WaitGroup
}

// statusWritten logs the start if the new status is the first to show an applied plan. A deployment
// that is rebuilt from its ledger has guests that started earlier.
func (l *guestLog) statusWritten(ctx context.Context, was, is *v1alpha1.ManagedDeployment) {
	rebuilt := was.Annotations[v1alpha1.AnnotationRebuild] != "" || was.Status.Phase == v1alpha1.DeploymentReady
	if was.Status.ObservedGeneration == 0 && is.Status.ObservedGeneration > 0 && !rebuilt {
		l.write(ctx, "Guest started", is)
	}
}

// finalizerRemoved logs the end, unless the guests never started.
func (l *guestLog) finalizerRemoved(ctx context.Context, d *v1alpha1.ManagedDeployment) {
	if d.Status.ObservedGeneration == 0 {
		return
	}
	var kept []any
	if until := d.Status.KeptUntil; until != nil && until.After(d.DeletionTimestamp.Time) {
		kept = []any{"diskKeptUntil", until.UTC().Format(time.RFC3339)}
	}
	l.write(ctx, "Guest ended", d, kept...)
}

// write logs one line. For a rented guest, it looks up the handle in the background, because the
// tenant controls how long the lookup takes.
func (l *guestLog) write(ctx context.Context, message string, d *v1alpha1.ManagedDeployment, more ...any) {
	var size guestsize.Size
	var guests int32
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		for range ptr.Deref(w.Replicas, 1) {
			size = size.Plus(guestsize.Effective(d.Spec.Provider, guestsize.Size{CPU: w.CPU, Memory: w.Memory, Storage: w.Storage}))
			guests++
		}
	}
	values := []any{"tenant", d.Spec.Tenant, "cpu", size.CPU.String(), "memory", size.Memory.String(), "storage", size.Storage.String()}
	if guests > 1 {
		values = append(values, "guests", guests)
	}
	values = append(values, more...)
	log := klog.FromContext(ctx)
	if l.handle == nil || d.Labels[v1alpha1.LabelOffer] == "" {
		log.Info(message, values...)
		return
	}
	l.pending.Go(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handleTimeout)
		defer cancel()
		if handle := l.handle(ctx, d.Spec.Tenant); handle != "" {
			values = append([]any{"handle", handle}, values...)
		}
		log.Info(message, values...)
	})
}
