package repostore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/fairqueue"
)

// The server owns the observed status. A status write is one etcd transaction and never waits for
// the PDS. The publisher, which runs on one replica, copies the status to the record later with as
// few writes as possible. It batches changes to an object, and skips changes that do not affect the
// record. If an external edit changes or removes the status, the publisher restores it.

// transitionDelay is how long the publisher waits before it publishes a status with a transitional
// phase. The final phase usually arrives within that time. The transitional phase is then never
// written, and uses none of the PDS's write rate limit.
const transitionDelay = 30 * time.Second

// errInTransition means that the status has a transitional phase, and is not published until
// transitionDelay has passed.
var errInTransition = errors.New("the phase is transitional")

// contestLimit is how many times in a row another writer may replace a status. After that, the
// publisher stops restoring the status. Without a limit, two installations that share an account
// could overwrite each other forever.
const contestLimit = 3

// item is an object in the publisher's queue.
type item struct {
	store *Store
	ref   objectdb.Ref
}

// publishAtOnce is the number of concurrent status writes while every PDS responds. A workspace
// with an unresponsive PDS can have at most this many writes hanging, and those writes do not block
// other workspaces.
const publishAtOnce = 16

// publishing watches the views and publishes their statuses.
func (h *Hub) publishing(ctx context.Context) error {
	queue := workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[item](200*time.Millisecond, time.Minute),
		workqueue.TypedRateLimitingQueueConfig[item]{Clock: awake.QueueClock(h.clock)})
	pool := &fairqueue.WorkerPool[item]{
		Queue: queue, Workspace: func(it item) string { return it.ref.Workspace }, Workers: publishAtOnce, Clock: h.clock,
		Do: func(ctx context.Context, it item) { h.publishItem(ctx, queue, it) },
	}
	h.wg.Go(func() { pool.Run(ctx) })
	defer h.unpublished.Begin()()
	defer queue.ShutDown()
	return h.followViews(ctx, func(it item) {
		h.unpublished.Add(it, h.clock.Now())
		queue.AddAfter(it, h.publishDelay)
	})
}

func (h *Hub) publishItem(ctx context.Context, queue workqueue.TypedRateLimitingInterface[item], it item) {
	if ctx.Err() != nil {
		return // The next elected publisher lists the object again.
	}
	since := cmp.Or(h.unpublished.Take(it), h.clock.Now())
	// Let a started write finish. Canceling it could leave an intent that blocks writers until it expires.
	toEnd, cancel := h.outlive(ctx)
	defer cancel()
	remaining := transitionDelay - h.clock.Since(since)
	err := it.store.publishInTurn(toEnd, it.ref, remaining > 0)
	if err == nil {
		queue.Forget(it)
		return
	}
	if ctx.Err() != nil {
		return
	}
	h.unpublished.Requeue(it, since)
	if errors.Is(err, errInTransition) {
		queue.AddAfter(it, remaining)
		return
	}
	klog.FromContext(ctx).V(2).Info("Status not published yet", "object", klog.KRef(it.ref.Workspace, it.ref.Name), "err", err)
	if wait := atproto.RetryAfter(err); wait > 0 {
		queue.AddAfter(it, wait)
		return
	}
	queue.AddRateLimited(it)
}

// outlive returns a context that is canceled some time after ctx is done. The delay equals the put
// timeout.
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

// followViews calls add for every object that may have something to publish, and then for each change,
// until ctx is canceled or the watch fails.
func (h *Hub) followViews(ctx context.Context, add func(item)) error {
	prefix := h.db.Keys.Views() + "/"
	find := func(key string) (found []item) {
		objectKey := strings.TrimPrefix(key, h.db.Keys.Views())
		for _, s := range h.allStores() {
			if strings.HasPrefix(objectKey, strings.TrimSuffix(s.db.ResourcePrefix, "/")+"/") {
				found = append(found, item{s, objectdb.ParseRef(s.db.ResourcePrefix, objectKey)})
			}
		}
		return found
	}
	resp, err := h.db.Etcd.Get(ctx, prefix, clientv3.WithLastRev()...)
	if err != nil {
		return fmt.Errorf("read views: %w", err)
	}
	below := func(prefix string) error {
		return h.db.Each(ctx, prefix, func(key string, value []byte, revision int64) error {
			for _, it := range find(key) {
				if !it.store.isPublished(ctx, it.ref, value, revision) {
					add(it)
				}
			}
			return nil
		})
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
				if createdInSync(e) {
					continue
				}
				for _, it := range find(string(e.Kv.Key)) {
					add(it)
				}
			}
		}
	}
}

// isPublished reports whether a listed view certainly has nothing to publish, which saves a second read of it.
// It can ignore a write in flight, because the watch reports the result of that write.
func (s *Store) isPublished(ctx context.Context, ref objectdb.Ref, value []byte, revision int64) bool {
	v, err := s.db.DecodeView(ctx, ref, value, revision)
	if err != nil {
		return false
	}
	if rs := s.mapper.RecordStatus(v.Obj); rs == nil || rs.Direction != mapping.InSync {
		return !v.Stamp.Bound()
	}
	ours, err := s.translate.RenderedStatus(v, v.Obj)
	return err == nil && ours == v.Stamp.Status
}

// createdInSync reports whether an event is the creation of a view that has nothing to publish.
func createdInSync(e *clientv3.Event) bool {
	if !e.IsCreate() {
		return false
	}
	st, _, err := objectdb.OpenStamp(e.Kv.Value)
	return err == nil && st.CreatedInSync
}

// publishOne writes the object's status to the record if the record has a different status. It then
// sets status.record.direction to InSync. It skips invalid, deleted and contested records, and
// repositories without write access. If the argument "recent" is true and the phase is
// transitional, it publishes nothing and returns errInTransition.
func (s *Store) publishOne(ctx context.Context, ref objectdb.Ref, recent bool) (err error) {
	ctx, span := s.db.ObjectSpan(ctx, "publish", ref)
	defer func() { span.End(kindOf(err)) }()
	sn, err := s.db.Read(ctx, ref)
	if err != nil || !sn.Exists() || !sn.Stamp.Bound() || sn.Stamp.Orphaned() || sn.Stamp.Held || sn.Stamp.Invalid != "" {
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
	if t, ok := s.mapper.(mapping.Transitioner); ok && recent && t.InTransition(obj) {
		return errInTransition
	}
	if ours != sn.Stamp.Published {
		s.translate.ClearCondition(obj, mapping.ConditionStatusContested, "Uncontested", "the status changed and was published again")
	}
	done, err := s.try(ctx, publicWrite{op: objectdb.OpUpdate, ref: ref, mount: m, uri: uri, base: sn.View, obj: obj, direction: mapping.InSync}, s.mapper.New())
	metrics.Published(err == nil && done == finished)
	if err == nil && done != finished {
		return ErrBusy // lost a race; requeue
	}
	return err
}

// markInSync sets status.record.direction to InSync, to show that nothing is left to publish.
func (s *Store) markInSync(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, obj runtime.Object) error {
	rs := s.mapper.RecordStatus(obj)
	if rs == nil || rs.Direction == mapping.InSync {
		return nil
	}
	rs.Direction = mapping.InSync
	s.mapper.SetRecordStatus(obj, rs)
	return s.db.PutView(ctx, ref, sn.View, obj, sn.Stamp, objectdb.Guard{}, nil)
}

// countOverwrite is called when an external edit is ingested. It counts the edit if the edit
// replaces the published status with a different status and keeps the declaration. An edit that
// removes the status does not count.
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
			Message: "another writer keeps replacing the status in the record; publishing resumes when the status changes. " +
				"Check whether a second installation uses this account",
		})
	}
	return nil
}
