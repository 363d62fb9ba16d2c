package storage

import (
	"context"
	"fmt"
	"sync"

	"socialweb.computer/infra-apiserver/internal/util/units"
)

// quotaSteps is how often a backup that fills the whole quota measures the location. Each concurrent
// backup can exceed the quota by one step and one pack.
const quotaSteps = 64

// Quota returns a Backend that refuses a backup's packs with ErrQuota if b would exceed limit bytes. It
// applies only to a context from WithQuota, so it never prevents pruning, or the restore of a contract's own backup.
func Quota(b Backend, limit int64) Backend { return quota{b, limit} }

type quota struct {
	Backend
	limit int64
}

type allowanceKey struct{}

// allowance is what one backup may write before it measures the location again.
type allowance struct {
	urgent bool
	// saving counts the packs that a measurement would miss.
	saving sync.WaitGroup

	mu    sync.Mutex
	bytes int64
}

// WithQuota returns the context for one backup. An urgent backup may fill the location to twice its quota.
func WithQuota(ctx context.Context, urgent bool) context.Context {
	return context.WithValue(ctx, allowanceKey{}, &allowance{urgent: urgent})
}

func (q quota) Save(ctx context.Context, name string, data []byte) error {
	a, limited := ctx.Value(allowanceKey{}).(*allowance)
	if limited && isPack(name) {
		if err := q.admit(ctx, a, int64(len(data))); err != nil {
			return err
		}
		defer a.saving.Done()
	}
	return q.Backend.Save(ctx, name, data)
}

// admit deducts a pack from the allowance, and adds it to a.saving.
func (q quota) admit(ctx context.Context, a *allowance, size int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.bytes -= size; a.bytes < 0 {
		a.saving.Wait()
		if err := q.renew(ctx, a, size); err != nil {
			return err
		}
	}
	a.saving.Add(1)
	return nil
}

// renew measures the location, and returns an error unless it has room for size more bytes.
func (q quota) renew(ctx context.Context, a *allowance, size int64) error {
	files, err := q.List(ctx, ".")
	if err != nil {
		return err
	}
	for _, f := range files {
		size += f.Size
	}
	if a.urgent {
		size = max(0, size-q.limit)
	}
	if size > q.limit {
		return unavailable(fmt.Errorf("%w of %s; back up less data, lower data.keepDays, "+
			"or ask an administrator to remove old backups or raise --workspace-max-backup-bytes", ErrQuota, units.FormatSize(q.limit)))
	}
	a.bytes = min(q.limit-size, q.limit/quotaSteps)
	return nil
}
