package etcdstore

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// kvAtRevision answers reads with a revision. Zero stands for an outage.
type kvAtRevision struct {
	clientv3.KV
	revision int64
}

func (kv kvAtRevision) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if kv.revision == 0 {
		return nil, context.DeadlineExceeded
	}
	return &clientv3.GetResponse{Header: &etcdserverpb.ResponseHeader{Revision: kv.revision}}, nil
}

func TestOnlyALowerRevisionIsALoss(t *testing.T) {
	for name, tc := range map[string]struct {
		revisions []int64
		lost      bool
	}{
		"an outage":             {revisions: []int64{50, 0}},
		"a restart":             {revisions: []int64{50, 0, 50, 51}},
		"an empty store":        {revisions: []int64{50, 0, 1}, lost: true},
		"writes after the loss": {revisions: []int64{50, 49, 60}, lost: true},
	} {
		var m RevisionMonitor
		for _, revision := range tc.revisions {
			m.Etcd = &clientv3.Client{KV: kvAtRevision{revision: revision}}
			m.observe(t.Context())
		}
		require.Equal(t, tc.lost, m.Err() != nil, name)
	}
}
