package localserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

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

// keepSpace calls freeSpace once, and then in the background until Close. The API server deletes only
// history that is five to ten minutes old, which is too late for frequent writes of large objects.
func (e *Etcd) keepSpace(ctx context.Context) {
	ctx, e.stop = context.WithCancel(context.WithoutCancel(ctx))
	earlier, failed := e.mark(), false
	check := func() {
		err := e.freeSpace(ctx, earlier) // A list that has just begun still needs its revision.
		if err != nil && !failed && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Failed to free space in the store, will try again")
		}
		earlier, failed = e.mark(), err != nil
	}
	check()
	e.running.Go(func() { wait.Until(check, spaceInterval, ctx.Done()) })
}

// A mark is a revision, and the bytes that the store used at that time.
type mark struct{ revision, used int64 }

func (e *Etcd) mark() mark {
	return mark{e.server.Server.KV().Rev(), e.server.Server.Backend().SizeInUse()}
}

// freeSpace deletes the history before a mark if it takes as much space as the data, or half of the
// remaining space. It then shrinks the file if that is worthwhile, and ends the alarm of the quota, which
// etcd keeps even across restarts.
func (e *Etcd) freeSpace(ctx context.Context, before mark) error {
	server, slack := e.server.Server, e.quota/slackShare
	alarms := slices.DeleteFunc(server.Alarms(), func(a *etcdserverpb.AlarmMember) bool { return a.Alarm != etcdserverpb.AlarmType_NOSPACE })
	used := server.Backend().SizeInUse()
	live := min(e.live.Load(), used) // The API server also deletes history.
	e.live.Store(live)
	if len(alarms) == 0 && used-live < max(slack, min(live, (e.quota-live)/2)) {
		return nil
	}
	client := e.Client()
	defer client.Close() //nolint:errcheck // it has no connection
	if _, err := client.Compact(ctx, before.revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("compact: %w", err)
	}
	server.Backend().ForceCommit() // This updates the sizes.
	live, size := server.Backend().SizeInUse(), server.Backend().Size()
	e.live.Store(max(0, live-max(0, used-before.used))) // The writes after the mark may be history too.
	// etcd reuses free pages, but compares the size of the whole file with the quota.
	var err error
	if free := size - live; free > max(4*slack, 2*live) || free > slack && size > e.quota-slack {
		err = server.Defragment()
	}
	for _, alarm := range alarms {
		if server.Backend().Size() < e.quota-slack {
			_, failed := client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: alarm.MemberID, Alarm: alarm.Alarm})
			err = errors.Join(err, failed)
		}
	}
	return err
}
