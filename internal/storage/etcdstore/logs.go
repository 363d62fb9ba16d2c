package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// dropTimeout is the timeout for deleting a log. The deletion has no request context that would
// limit it.
const dropTimeout = 5 * time.Second

// Logs stores the guest log of each ComputeContract.
type Logs struct {
	Keys
	Sealer
}

func (l Logs) key(workspace, uid string) string {
	return l.Prefix + "/logs/" + workspace + "/" + uid
}

// Log implements computecontract.Logs.
func (l Logs) Log(ctx context.Context, workspace, uid string) ([]byte, error) {
	key := l.key(workspace, uid)
	answer, err := l.Etcd.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}
	if len(answer.Kvs) == 0 {
		return nil, nil
	}
	log, _, err := l.open(ctx, key, answer.Kvs[0].Value)
	if errors.Is(err, errSealed) { // A plain log can also start with the prefix of an encrypted value.
		return answer.Kvs[0].Value, nil
	}
	return log, err
}

// KeepLog implements computecontract.Logs.
func (l Logs) KeepLog(ctx context.Context, workspace, uid string, log []byte) (err error) {
	key := l.key(workspace, uid)
	if log == nil {
		_, err = l.Etcd.Delete(ctx, key)
	} else if log, err = l.seal(ctx, key, log); err == nil {
		_, err = l.Etcd.Put(ctx, key, string(log))
	}
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	return nil
}

// DropLog deletes the log of a deleted ComputeContract.
func (l Logs) DropLog(obj runtime.Object, _ *metav1.DeleteOptions) {
	m, ok := obj.(metav1.Object)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), dropTimeout)
	defer cancel()
	if err := l.KeepLog(ctx, m.GetAnnotations()[workspaces.Annotation], string(m.GetUID()), nil); err != nil {
		klog.Background().Info("Failed to delete the log of a ComputeContract", "uid", m.GetUID(), "err", err)
	}
}
