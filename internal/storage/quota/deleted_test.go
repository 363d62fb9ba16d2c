package quota

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestIntentOfADeletedObjectUsesNoQuota(t *testing.T) {
	t.Parallel()
	for _, intentFirst := range []bool{true, false} {
		tracker := New(Config{Prefix: "/p", Views: []string{"infras"}, Limits: Limits{Objects: 1}})
		for _, p := range tracker.places {
			p.revision = 1
		}
		views := tracker.placeOf("infras")
		deliver := func(p *trackedPrefix, kind mvccpb.Event_EventType, revision int64) {
			kv := &mvccpb.KeyValue{Key: []byte(p.prefix + "infras/one/a"), Value: []byte("v"), ModRevision: revision}
			tracker.apply(p, []*clientv3.Event{{Type: kind, Kv: kv}}, map[string]string{})
		}
		deliver(views, mvccpb.PUT, 2)
		if intentFirst {
			deliver(tracker.intents, mvccpb.PUT, 3)
		}
		deliver(views, mvccpb.DELETE, 4)
		if !intentFirst {
			deliver(tracker.intents, mvccpb.PUT, 3)
		}
		if err := tracker.MayCreate(t.Context(), "/infras/one/b", 1); err != nil {
			t.Errorf("intent first %t: a create after the deletion returned %v, want success", intentFirst, err)
		}

		deliver(tracker.intents, mvccpb.DELETE, 4)
		deliver(tracker.intents, mvccpb.PUT, 5)
		if err := tracker.MayCreate(t.Context(), "/infras/one/b", 1); err == nil || len(tracker.deletedAt) > 0 {
			t.Errorf("intent first %t: got %v with %d remembered deletions, want the intent of a new create to use the quota", intentFirst, err, len(tracker.deletedAt))
		}
	}
}
