package localserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
)

const (
	// defaultQuota is etcd's own default, in bytes.
	defaultQuota = 2 << 30
	// spaceInterval is how often the size of the store is checked.
	spaceInterval = time.Second
	// listGrace is how long a list has for its later pages, unless the store is more than half full.
	listGrace = 30 * time.Second
	// slackShare is the part of the quota, as its reciprocal, that old versions of objects and free pages may always take.
	slackShare = 32
)

// quotaFor raises the quota above the size of a full store, so that the server starts and its user can delete objects.
func quotaFor(dir string, quota int64) int64 {
	if info, err := os.Stat(EtcdDatabase(dir)); err == nil {
		return max(quota, info.Size()+2*quota/slackShare)
	}
	return quota
}

// Usage describes the size of the store in bytes.
type Usage struct {
	// Live is the size of the data without its history. It can be out of date by a part of the remaining space.
	Live, Quota int64
}

// AlmostFull reports whether somebody must delete data before writes fail.
func (u Usage) AlmostFull() bool { return u.Live > u.Quota/4*3 }

// Usage returns the size of the store, which is zero if e is nil.
func (e *Etcd) Usage() Usage {
	if e == nil {
		return Usage{}
	}
	return Usage{Live: e.live.Load(), Quota: e.usualQuota}
}

// keepSpace checks the size of the store now, and then in the background until Close. The API server deletes
// only history that is five to ten minutes old, which is too late for frequent writes of large objects.
func (e *Etcd) keepSpace(ctx context.Context) {
	ctx, e.stop = context.WithCancel(context.WithoutCancel(ctx))
	check := e.spaceCheck(ctx)
	check()
	e.running.Go(func() { wait.Until(check, spaceInterval, ctx.Done()) })
}

// spaceCheck returns a function that frees space if that is necessary.
func (e *Etcd) spaceCheck(ctx context.Context) func() {
	earlier, failed := e.mark(e.exactUse()), false
	return func() {
		needed, urgent := e.needsSpace()
		switch {
		case !needed:
			earlier = e.mark(e.server.Server.Backend().SizeInUse())
		case urgent || time.Since(earlier.at) >= listGrace:
			err := e.freeSpace(ctx, earlier)
			if err != nil && !failed && ctx.Err() == nil {
				klog.FromContext(ctx).Error(err, "Failed to free space in the store, will try again")
			}
			earlier, failed = e.mark(e.exactUse()), err != nil
		}
	}
}

// A mark has the revision and the used bytes of the store at some time.
type mark struct {
	at             time.Time
	revision, used int64
}

func (e *Etcd) mark(used int64) mark {
	return mark{time.Now(), e.server.Server.KV().Rev(), used}
}

// exactUse returns the used bytes of the store, at the cost of a commit. etcd's SizeInUse leaves out
// uncommitted writes, and counts deleted data until all earlier reads have ended and another commit follows.
func (e *Etcd) exactUse() int64 {
	snapshot := e.server.Server.Backend().Snapshot()
	defer snapshot.Close() //nolint:errcheck // it only ends a read
	return snapshot.Size() - int64(snapshot.(interface{ DB() *bbolt.DB }).DB().Stats().FreeAlloc)
}

// quotaAlarms returns the alarms that block writes. etcd keeps them even across restarts.
func (e *Etcd) quotaAlarms() []*etcdserverpb.AlarmMember {
	return slices.DeleteFunc(e.server.Server.Alarms(), func(a *etcdserverpb.AlarmMember) bool { return a.Alarm != etcdserverpb.AlarmType_NOSPACE })
}

// needsSpace reports whether the history may take as much space as the data, or half of the remaining space.
func (e *Etcd) needsSpace() (needed, urgent bool) {
	used, full := e.server.Server.Backend().SizeInUse(), len(e.quotaAlarms()) > 0
	live := min(e.live.Load(), used) // The API server also deletes history.
	e.live.Store(live)
	return full || used-live > max(e.quota/slackShare, min(live, (e.quota-live)/2)), full || used > e.quota/2
}

// freeSpace deletes the history before a mark. It then shrinks the file if that is worthwhile, and ends the alarms of the quota.
func (e *Etcd) freeSpace(ctx context.Context, before mark) (err error) {
	client, backend, slack := e.Client(), e.server.Server.Backend(), e.quota/slackShare
	defer client.Close() //nolint:errcheck // it has no connection
	recent := max(0, e.exactUse()-before.used)
	if _, err := client.Compact(ctx, before.revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("compact: %w", err)
	}
	used, size := e.exactUse(), backend.Size()
	e.live.Store(max(0, used-recent)) // The recent writes may be history too.
	// etcd reuses free pages, but compares the size of the whole file with the quota.
	if free := size - used; free > max(4*slack, 2*used) || free > slack && size > e.quota-slack {
		err = e.server.Server.Defragment()
	}
	for _, alarm := range e.quotaAlarms() {
		if backend.Size() < e.quota-slack {
			_, failed := client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: alarm.MemberID, Alarm: alarm.Alarm})
			err = errors.Join(err, failed)
		}
	}
	return err
}
