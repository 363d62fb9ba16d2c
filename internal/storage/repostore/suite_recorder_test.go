package repostore

import (
	"context"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// The suite records etcd requests, and expects their keys to be directly below "/registry".
// However, this storage keeps its objects below "/registry/views". The wrappers in this file
// therefore remove "/views" from a key before a recorder sees the request. They restore the key
// before the request is sent to etcd.
const (
	suitePrefix = "/registry"
	suiteViews  = suitePrefix + "/views"
)

func withoutViews(key string) string {
	if rest, ok := strings.CutPrefix(key, suiteViews+"/"); ok {
		return suitePrefix + "/" + rest
	}
	return key
}

func withViews(key string) string {
	if rest, ok := strings.CutPrefix(key, suitePrefix+"/"); ok && key != "" {
		return suiteViews + "/" + rest
	}
	return key
}

// recordKeys wraps the client's recorders so that they see keys without "/views".
func recordKeys(client *kubernetes.Client) (*storagetesting.KubernetesRecorder, *storagetesting.KVRecorder) {
	lists := client.Kubernetes.(*storagetesting.KubernetesRecorder)
	lists.Interface = renamedLists{lists.Interface, withViews}
	client.Kubernetes = renamedLists{lists, withoutViews}
	reads := storagetesting.NewKVRecorder(renamedStreams{client.KV.(*storagetesting.KVRecorder).KV, withViews}, lists)
	client.KV = uncountedCompactor{renamedStreams{reads, withoutViews}, reads.KV}
	return lists, reads
}

// uncountedCompactor hides the compactor's read from the recorder. That read comes a second after the
// store has started, which can be in the middle of a list whose requests are counted.
type uncountedCompactor struct {
	clientv3.KV
	direct clientv3.KV
}

func (u uncountedCompactor) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if key == "compact_rev_key" {
		return u.direct.Get(ctx, key, opts...)
	}
	return u.KV.Get(ctx, key, opts...)
}

type renamedLists struct {
	kubernetes.Interface
	rename func(string) string
}

func (r renamedLists) List(ctx context.Context, key string, opts kubernetes.ListOptions) (kubernetes.ListResponse, error) {
	opts.Continue = r.rename(opts.Continue)
	return r.Interface.List(ctx, r.rename(key), opts)
}

type renamedStreams struct {
	clientv3.KV
	rename func(string) string
}

func (r renamedStreams) GetStream(ctx context.Context, key string, opts ...clientv3.OpOption) (clientv3.GetStreamChan, error) {
	return r.KV.GetStream(ctx, r.rename(key), opts...)
}
