package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/internal/storage/etcdstore"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
)

// stoppedKV calls commit for each transaction, which does it or doesn't.
type stoppedKV struct {
	clientv3.KV
	commit func(do func() (*clientv3.TxnResponse, error)) (*clientv3.TxnResponse, error)
}

func (k stoppedKV) Txn(ctx context.Context) clientv3.Txn { return stoppedTxn{k.KV.Txn(ctx), k} }

type stoppedTxn struct {
	clientv3.Txn
	kv stoppedKV
}

func (t stoppedTxn) If(c ...clientv3.Cmp) clientv3.Txn { return stoppedTxn{t.Txn.If(c...), t.kv} }

func (t stoppedTxn) Then(o ...clientv3.Op) clientv3.Txn { return stoppedTxn{t.Txn.Then(o...), t.kv} }

func (t stoppedTxn) Else(o ...clientv3.Op) clientv3.Txn { return stoppedTxn{t.Txn.Else(o...), t.kv} }

func (t stoppedTxn) Commit() (*clientv3.TxnResponse, error) { return t.kv.commit(t.Txn.Commit) }

// stopping is the same etcd, whose transactions stop at commit.
func (o etcdOptions) stopping(commit func(do func() (*clientv3.TxnResponse, error)) (*clientv3.TxnResponse, error)) etcdOptions {
	c := clientv3.NewCtxClient(context.Background())
	c.KV, c.Lease, c.Watcher, c.Cluster, c.Maintenance = stoppedKV{o.etcd.KV, commit}, o.etcd.Lease, o.etcd.Watcher, o.etcd.Cluster, o.etcd.Maintenance
	o.etcd = c
	return o
}

// The connection to the store is cut after a commit, so that nobody knows of it. A lease
// that was asked for is asked for again, with a higher token than any that was written; the
// other is never used. A status is read before it is written again.
func TestFaultLostCommitResponseReusesNoToken(t *testing.T) {
	const never = -1
	left := never // transactions until the one whose answer is lost
	w := newLeaseWorld(t, sharedEtcd(t).stopping(func(do func() (*clientv3.TxnResponse, error)) (*clientv3.TxnResponse, error) {
		r, err := do()
		if left--; left == never {
			return nil, errors.New("the connection was cut")
		}
		return r, err
	}))
	const transactions = 3 // of a lease: taken, counted, given
	for cut := range transactions {
		name := fmt.Sprint("web-", cut)
		w.create(name)
		left = cut
		if token, err := w.acquire(name, "a"); err == nil {
			t.Fatalf("cut after transaction %d: it got token %d", cut, token)
		}
		written := w.get(name).Status.FencingToken
		if token, err := w.acquire(name, "b"); err != nil || token <= written {
			t.Errorf("cut after transaction %d: token %d after %d, %v", cut, token, written, err)
		}
	}

	seen := w.get("web-0")
	update := func() error {
		d := seen.DeepCopy()
		d.Status.Phase = hosting.DeploymentReady
		_, _, err := w.status.Update(w.ctx(), d.Name, rest.DefaultUpdatedObjectInfo(d), nil, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{})
		return err
	}
	left = 0
	if err := update(); err == nil {
		t.Error("the status was written, and its answer not lost")
	}
	if is := w.get("web-0"); is.Status.Phase != hosting.DeploymentReady || is.ResourceVersion == seen.ResourceVersion {
		t.Errorf("status %+v", is.Status)
	}
	if err := update(); err == nil {
		t.Error("it was written again over what nobody had read")
	}
}

// What the server needs once, and makes at its first use, all replicas make at once: one
// has made it, and the others take it as it is.
func TestFaultConcurrentReplicasCreateOneSecret(t *testing.T) {
	const replicas = 8
	var asked sync.WaitGroup
	asked.Add(replicas)
	secrets := make([][]byte, replicas)
	var made sync.WaitGroup
	shared := sharedEtcd(t)
	for i := range secrets {
		all := sync.OnceFunc(func() { // none is there yet when all have looked
			asked.Done()
			asked.Wait()
		})
		o := shared.stopping(func(do func() (*clientv3.TxnResponse, error)) (*clientv3.TxnResponse, error) {
			all()
			return do()
		})
		made.Go(func() {
			var err error
			if secrets[i], err = (&etcdstore.Secrets{Keys: etcdstore.Keys{Etcd: o.etcd, Prefix: o.prefix}}).Secret(t.Context(), "ssh"); err != nil {
				t.Error(err)
			}
		})
	}
	made.Wait()
	for i, s := range secrets {
		if len(s) == 0 || !bytes.Equal(s, secrets[0]) {
			t.Errorf("replica %d has another secret", i)
		}
	}
	r, err := shared.etcd.Get(t.Context(), shared.prefix+"/secrets/ssh")
	if err != nil || len(r.Kvs) != 1 || r.Kvs[0].Version != 1 {
		t.Errorf("it was written more than once: %v, %v", r, err)
	}
}

// What a newer version of the program has stored in a format of its own is neither read nor
// written, and stays as it is.
func TestFaultNewerFormatIsRefused(t *testing.T) {
	w := newLeaseWorld(t, sharedEtcd(t))
	w.create("web")
	seen := w.get("web")
	key := w.prefix + "/manageddeployments/default/web"
	r, err := w.etcd.Get(t.Context(), key)
	if err != nil || len(r.Kvs) != 1 {
		t.Fatal(r, err)
	}
	newer := bytes.Replace(r.Kvs[0].Value, []byte("computer/v1alpha1"), []byte("computer/v9"), 1)
	if _, err := w.etcd.Put(t.Context(), key, string(newer)); err != nil {
		t.Fatal(err)
	}
	same := func(_ context.Context, _, is runtime.Object) (runtime.Object, error) { return is, nil }
	for what, do := range map[string]func() error{
		"get": func() error {
			_, err := w.main.Get(w.ctx(), "web", &metav1.GetOptions{})
			return err
		},
		"update": func() error {
			_, _, err := w.main.Update(w.ctx(), "web", rest.DefaultUpdatedObjectInfo(seen), nil, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{})
			return err
		},
		"patch of the status": func() error {
			_, _, err := w.status.Update(w.ctx(), "web", rest.DefaultUpdatedObjectInfo(nil, same), nil, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{})
			return err
		},
		"lease": func() error {
			_, err := w.acquire("web", "a")
			return err
		},
		"delete": func() error {
			_, _, err := w.main.Delete(w.ctx(), "web", rest.ValidateAllObjectFunc, &metav1.DeleteOptions{})
			return err
		},
	} {
		if err := do(); err == nil || !strings.Contains(err.Error(), `no kind "ManagedDeployment" is registered for version "hosting.socialweb.computer/v9"`) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if r, err := w.etcd.Get(t.Context(), key); err != nil || len(r.Kvs) != 1 || !bytes.Equal(r.Kvs[0].Value, newer) {
		t.Errorf("stored: %v, %v", r, err)
	}
}
