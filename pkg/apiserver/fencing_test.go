package apiserver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/internal/storage/etcdstore"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/registry/hosting/manageddeployment"
)

var prefixes atomic.Int64

// sharedEtcd has a prefix of its own at each call.
func sharedEtcd(t *testing.T) etcdOptions {
	t.Helper()
	return etcdOptions{testetcd.Client(t), testetcd.Endpoint(t), fmt.Sprint("/test-", prefixes.Add(1))}
}

// A status that was admitted under an old token, and is written only once another lease
// was given, is refused: the store finds another object, and asks again.
func TestFaultLateStatusIsRefused(t *testing.T) {
	w := newLeaseWorld(t, sharedEtcd(t))
	w.create("web")
	old, err := w.acquire("web", "a")
	if err != nil {
		t.Fatal(err)
	}
	read, resume := make(chan struct{}), make(chan struct{})
	halt := sync.OnceFunc(func() {
		close(read)
		<-resume
	})
	late := make(chan error, 1)
	go func() {
		// A patch, which names no resourceVersion.
		patch := func(_ context.Context, _, is runtime.Object) (runtime.Object, error) {
			d := is.DeepCopyObject().(*hosting.ManagedDeployment)
			d.Status.Phase, d.Status.FencingToken = hosting.DeploymentReady, old
			halt()
			return d, nil
		}
		_, _, err := w.status.Update(w.ctx(), "web", rest.DefaultUpdatedObjectInfo(nil, patch), nil, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{})
		late <- err
	}()
	<-read
	w.expire("web")
	token, err := w.acquire("web", "b")
	if err != nil || token <= old {
		t.Fatalf("token %d after %d, %v", token, old, err)
	}
	close(resume)
	if err := <-late; !apierrors.IsInvalid(err) {
		t.Errorf("the late status: %v", err)
	}
	if s := w.get("web").Status; s.FencingToken != token || s.Phase != hosting.DeploymentPending {
		t.Errorf("status %+v", s)
	}
}

// Whether a lease lasts is asked of the store at the moment at which its token is given,
// not before: who was held up since gets none, and does nothing to the one who came next.
func TestFaultExpiredLeaseGetsNoToken(t *testing.T) {
	o := sharedEtcd(t)
	leases := etcdstore.Leases{Keys: etcdstore.Keys{Etcd: o.etcd, Prefix: o.prefix}}
	take := func(holder string) manageddeployment.Lease {
		t.Helper()
		l, err := leases.Take(t.Context(), "/x", holder, manageddeployment.LeaseDuration)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	first := take("a")
	first.Drop(t.Context()) // as the end of its time does
	if err := first.Confirm(t.Context(), 1); !errors.Is(err, manageddeployment.ErrFenced) {
		t.Errorf("after its end: %v", err)
	}
	second := take("b")
	if err := first.Confirm(t.Context(), 1); !errors.Is(err, manageddeployment.ErrFenced) {
		t.Errorf("after another was taken: %v", err)
	}
	if err := second.Confirm(t.Context(), 2); err != nil {
		t.Errorf("the other: %v", err)
	}
	if err := leases.Renew(t.Context(), "/x", 2); err != nil {
		t.Errorf("its renewal: %v", err)
	}
}

// A token that was given isn't given again, though the store crashes right after.
func TestFaultTokensIncreaseAcrossAStoreCrash(t *testing.T) {
	dir, last := t.TempDir(), int64(0)
	for crash := range 3 {
		etcd := testetcd.StartProcess(t, dir)
		w := newLeaseWorld(t, etcdOptions{etcd.Client, etcd.Endpoint, "/f25"})
		if crash == 0 {
			w.create("web")
		} else {
			w.expire("web")
		}
		token, err := w.acquire("web", "a")
		if err != nil || token != last+1 {
			t.Fatalf("after %d crashes: token %d after %d, %v", crash, token, last, err)
		}
		last = token
		w.main.Destroy() // its connections
		etcd.Kill()
	}
}
