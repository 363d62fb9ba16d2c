package repostore

import (
	"context"
	"fmt"
	"strings"
	"time"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// suiteWorkspace is the workspace for keys that have no namespace.
const suiteWorkspace = "test-ns"

// suiteStore wraps the storage under test for the suite. Each call runs in the workspace that its
// key names, as an API request would. Consistent reads therefore check that workspace's repository.
// The repository is mounted just before the first write. Mounting advances etcd's revision, and a
// later mount would break the suite's checks of that revision.
type suiteStore struct {
	storage.Interface
	env *suiteEnv
}

var (
	_ storagetesting.InterfaceWithPrefixTransformer   = suiteStore{}
	_ storagetesting.InterfaceWithTransformerOverride = suiteStore{}
)

func (s suiteStore) in(ctx context.Context, key string) context.Context {
	return workspaces.With(ctx, suiteWorkspaceOf(key))
}

func suiteWorkspaceOf(key string) string {
	// The key is "/pods/ns/…", or "/pods/ns" for a list. If a Pod has no namespace, its name is
	// used as the workspace. That workspace may not exist, which is harmless.
	ws, _, _ := strings.Cut(strings.TrimPrefix(key, podPrefix), "/")
	if !workspaces.Valid(ws) {
		ws = suiteWorkspace
	}
	return ws
}

// The "writing" method returns a context for the key's workspace, as the "in" method does. It also
// mounts the workspace's repository.
func (s suiteStore) writing(ctx context.Context, key string) (context.Context, error) {
	ws := suiteWorkspaceOf(key)
	if err := s.env.pds.mount(context.WithoutCancel(ctx), s.env.hub, ws); err != nil {
		return nil, fmt.Errorf("suite: %w", err)
	}
	return workspaces.With(ctx, ws), nil
}

func (s suiteStore) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	wctx, err := s.writing(ctx, key)
	if err != nil {
		return err
	}
	if err := s.Interface.Create(wctx, key, obj, out, ttl); err != nil || !s.env.created {
		return err
	}
	rev, err := storage.APIObjectVersioner{}.ObjectResourceVersion(out)
	if err != nil {
		return err
	}
	// Some cases expect a new watch to see the object, and wait only briefly for events. Wait here
	// until the cache and all watches have the object.
	return wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, wait.ForeverTestTimeout, true, func(ctx context.Context) (bool, error) {
		shown := newPod()
		err := s.Get(ctx, key, storage.GetOptions{ResourceVersion: "0"}, shown)
		if storage.IsNotFound(err) {
			return false, nil
		}
		return err == nil && apiequality.Semantic.DeepEqual(shown, out) && s.env.watches.reached(key, rev), err
	})
}

func (s suiteStore) Delete(ctx context.Context, key string, out runtime.Object, pre *storage.Preconditions, validate storage.ValidateObjectFunc, cached runtime.Object, opts storage.DeleteOptions) error {
	ctx, err := s.writing(ctx, key)
	if err != nil {
		return err
	}
	return s.Interface.Delete(ctx, key, out, pre, validate, cached, opts)
}

func (s suiteStore) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	defer s.reads(ctx, opts.ResourceVersion)()
	return s.Interface.Get(s.in(ctx, key), key, opts, out)
}

func (s suiteStore) GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error {
	defer s.reads(ctx, opts.ResourceVersion)()
	return s.Interface.GetList(s.in(ctx, key), key, opts, list)
}

// If a read requests a future resourceVersion, the "reads" method adjusts the Cacher's clock so
// that the read does not wait. The returned function ends the adjustment.
func (s suiteStore) reads(ctx context.Context, version string) (done func()) {
	rev, err := storage.APIObjectVersioner{}.ParseResourceVersion(version)
	if s.env.delegator == nil || err != nil || rev == 0 {
		return func() {}
	}
	resp, err := s.env.hub.db.Etcd.Get(ctx, version)
	if err != nil || rev <= uint64(resp.Header.Revision) {
		return func() {}
	}
	s.env.clock.future.Add(1)
	return func() { s.env.clock.future.Add(-1) }
}

func (s suiteStore) GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool, pre *storage.Preconditions, update storage.UpdateFunc, cached runtime.Object) error {
	ctx, err := s.writing(ctx, key)
	if err != nil {
		return err
	}
	if objectdb.ParseRef(podPrefix, key).Workspace == "" {
		update = withoutNamespace(update)
	}
	return s.Interface.GuaranteedUpdate(ctx, key, out, ignoreNotFound, pre, update, cached)
}

func (s suiteStore) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	w, err := s.Interface.Watch(s.in(ctx, key), key, opts)
	if err == nil && s.env.created {
		w = s.env.watches.track(key, w)
	}
	return w, err
}

func (s suiteStore) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	return s.Interface.GetCurrentResourceVersion(workspaces.With(ctx, suiteWorkspace))
}

// UpdatePrefixTransformer implements InterfaceWithPrefixTransformer.
func (s suiteStore) UpdatePrefixTransformer(f storagetesting.PrefixTransformerModifier) func() {
	undo := []func(){s.env.upstream.updatePrefix(f)}
	if !s.env.upstreamOnly {
		undo = append(undo, s.env.views.updatePrefix(f))
	}
	return all(undo)
}

// UpdateTransformer implements InterfaceWithTransformerOverride.
func (s suiteStore) UpdateTransformer(f storagetesting.TransformerModifier) func() {
	return all([]func(){s.env.upstream.swap(f(s.env.upstream.get())), s.env.views.swap(f(s.env.views.get()))})
}

// withoutNamespace wraps an update function so that it also clears the object's namespace. It is
// used when the object's storage key has no namespace. The object's namespace would otherwise refer
// to a repository in another workspace.
func withoutNamespace(update storage.UpdateFunc) storage.UpdateFunc {
	return func(in runtime.Object, res storage.ResponseMeta) (runtime.Object, *uint64, error) {
		obj, ttl, err := update(in, res)
		if pod, ok := obj.(*example.Pod); ok && err == nil {
			pod.Namespace = ""
		}
		return obj, ttl, err
	}
}

func all(fs []func()) func() {
	return func() {
		for _, f := range fs {
			f()
		}
	}
}
