package repostore

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/fairly"
	"socialweb.computer/infra-apiserver/internal/metrics"
	"socialweb.computer/infra-apiserver/internal/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/repostore/objectdb"
)

// The observed status is ours. A status write is one transaction in etcd and
// never waits for the PDS; the publisher brings it to the record, later, as few
// times as possible: changes of an object are collected for a while, one that
// leaves the record's status as it is costs nothing, and what an edit made
// elsewhere changed or dropped is written back. One replica publishes.

// contestLimit is how often in a row somebody may replace a status of ours before
// we stop writing it back: two deployments on one account don't fight for ever.
const contestLimit = 3

// item is an object in the publisher's queue.
type item struct {
	store *Store
	ref   objectdb.Ref
}

// publishAtOnce is how many statuses are published at once while all PDSes answer, and how
// many of one workspace whose PDS doesn't: that one holds up nobody else.
const publishAtOnce = 16

// publishing follows the views and works their statuses off.
func (h *Hub) publishing(ctx context.Context) error {
	queue := workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[item](200*time.Millisecond, time.Minute),
		workqueue.TypedRateLimitingQueueConfig[item]{Clock: h.clock})
	crew := &fairly.Crew[item]{
		Queue: queue, Workspace: func(it item) string { return it.ref.Workspace }, Workers: publishAtOnce, Clock: h.clock,
		Do: func(ctx context.Context, it item) { h.publishItem(ctx, queue, it) },
	}
	h.wg.Go(func() { crew.Run(ctx) })
	defer h.unpublished.Begin()()
	defer queue.ShutDown()
	return h.followViews(ctx, func(it item) {
		h.unpublished.Add(it, h.clock.Now())
		queue.AddAfter(it, h.publishDelay)
	})
}

func (h *Hub) publishItem(ctx context.Context, queue workqueue.TypedRateLimitingInterface[item], it item) {
	if ctx.Err() != nil {
		return // the next publisher finds it
	}
	since := h.unpublished.Take(it)
	// One that has begun comes to its end: cut off, it could leave an intent that
	// keeps writers waiting for its term.
	toEnd, cancel := h.outlive(ctx)
	defer cancel()
	err := it.store.publishOne(toEnd, it.ref)
	if err == nil {
		queue.Forget(it)
		return
	}
	if ctx.Err() != nil {
		return
	}
	h.unpublished.PutBack(it, since)
	klog.FromContext(ctx).V(2).Info("Status not published yet", "object", klog.KRef(it.ref.Workspace, it.ref.Name), "err", err)
	if wait := atproto.RetryAfter(err); wait > 0 {
		queue.AddAfter(it, wait)
		return
	}
	queue.AddRateLimited(it)
}

// outlive is a context that ends when ctx did so a put's time ago.
func (h *Hub) outlive(ctx context.Context) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-h.clock.After(h.putTimeout):
			cancel()
		case <-out.Done():
		}
	})
	return out, func() {
		stop()
		cancel()
	}
}

// followViews names every object, and then each that changes, until ctx ends or
// the watch breaks.
func (h *Hub) followViews(ctx context.Context, add func(item)) error {
	prefix := h.db.Keys.Views() + "/"
	find := func(key string) {
		objectKey := strings.TrimPrefix(key, h.db.Keys.Views())
		for _, s := range h.allStores() {
			if strings.HasPrefix(objectKey, strings.TrimSuffix(s.db.ResourcePrefix, "/")+"/") {
				add(item{s, objectdb.ParseRef(s.db.ResourcePrefix, objectKey)})
			}
		}
	}
	resp, err := h.db.Etcd.Get(ctx, prefix, clientv3.WithLastRev()...)
	if err != nil {
		return fmt.Errorf("read views: %w", err)
	}
	below := func(prefix string) error {
		return h.db.Each(ctx, prefix, func(key string, _ []byte, _ int64) error { find(key); return nil })
	}
	defer h.remounted.Begin()()
	if err := below(prefix); err != nil {
		return err
	}
	watch := h.db.Etcd.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(resp.Header.Revision+1), clientv3.WithFilterDelete())
	for {
		select {
		case <-h.remounted.Token:
			for _, ws := range h.remounted.Take() {
				for _, s := range h.allStores() {
					if err := below(h.db.Keys.Views() + objectdb.RefOf(s.db.ResourcePrefix, ws, "").Key); err != nil {
						return err
					}
				}
			}
		case w, open := <-watch:
			if !open {
				return ctx.Err()
			}
			if err := w.Err(); err != nil {
				return fmt.Errorf("watch views: %w", err)
			}
			for _, e := range w.Events {
				find(string(e.Kv.Key))
			}
		}
	}
}

// publishOne makes the record's status the object's, if it isn't, and the
// direction InSync. It pauses, with nothing to do, for records that are invalid,
// gone or contested, and for repositories that are not ours to write.
func (s *Store) publishOne(ctx context.Context, ref objectdb.Ref) (err error) {
	ctx, span := s.db.ObjectSpan(ctx, "publish", ref)
	defer func() { span.End(kindOf(err)) }()
	sn, err := s.db.Look(ctx, ref)
	if err != nil || !sn.There() || !sn.Stamp.Bound() || sn.Stamp.Orphaned() || sn.Stamp.Held || sn.Stamp.Invalid != "" {
		return err
	}
	m, uri, err := s.mountFor(ref.Workspace, sn.Stamp.URI)
	if err != nil {
		return err
	}
	if m.Access != AccessReadWrite {
		return nil
	}
	if sn.Intent != nil {
		return ErrBusy
	}
	ours, err := s.translate.RenderedStatus(sn.View, sn.Obj)
	if err != nil {
		return err
	}
	obj := sn.Obj.DeepCopyObject()
	switch {
	case m.tracksClaim() && m.executor().Epoch == 0:
		return ErrBusy // The claim has not been read yet.
	case ours == sn.Stamp.Status, m.executor().Observer, sn.Stamp.Foreign != nil && ours == sn.Stamp.ForeignShown:
		return s.markInSync(ctx, ref, sn, obj)
	case ours == sn.Stamp.Published && sn.Stamp.Overwritten >= contestLimit:
		return nil
	}
	if ours != sn.Stamp.Published {
		s.translate.ClearCondition(obj, mapping.ConditionStatusContested, "Uncontested", "the status changed and was published again")
	}
	done, err := s.try(ctx, publicWrite{op: objectdb.OpUpdate, ref: ref, mount: m, uri: uri, base: sn.View, obj: obj, direction: mapping.InSync}, s.mapper.New())
	metrics.Published(err == nil && done == finished)
	if err == nil && done != finished {
		return ErrBusy // lost a race: look again
	}
	return err
}

// markInSync says that nothing is left to be written.
func (s *Store) markInSync(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, obj runtime.Object) error {
	rs := s.mapper.RecordStatus(obj)
	if rs == nil || rs.Direction == mapping.InSync {
		return nil
	}
	rs.Direction = mapping.InSync
	s.mapper.SetRecordStatus(obj, rs)
	return s.db.PutView(ctx, ref, sn.View, obj, sn.Stamp, objectdb.Guard{}, nil)
}

// countOverwrite is called by the ingest of an edit made elsewhere: it counts the
// edits that do nothing but put another status in place of the one that we had
// published. A client that edits a record and drops its status contests nothing.
func (s *Store) countOverwrite(sn objectdb.Snapshot, obj runtime.Object, declarationChanged bool, st *objectdb.Stamp) error {
	ours, err := s.translate.RenderedStatus(sn.View, obj)
	if err != nil {
		return err
	}
	if declarationChanged || st.Status == "" || st.Status == ours || ours != sn.Stamp.Published {
		return nil
	}
	st.Overwritten++
	if st.Overwritten >= contestLimit {
		s.translate.SetCondition(obj, metav1.Condition{
			Type: mapping.ConditionStatusContested, Status: metav1.ConditionTrue, Reason: "ForeignWriter",
			Message: "somebody else keeps replacing this status in the record; it is written again once it changes. Is a second deployment using this account?",
		})
	}
	return nil
}
