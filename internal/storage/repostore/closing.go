package repostore

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// No replica binds a new object to an AtprotoRepo that is being deleted. See objectdb/db.go.

// CloseRepo stops all replicas from binding objects to an AtprotoRepo. A replica may already have
// begun to bind an object. In that case, Hub.Writing reports the operation until it is complete.
// CloseRepo is idempotent.
func (h *Hub) CloseRepo(ctx context.Context, workspace, name string, uid types.UID) error {
	return h.db.MarkClosing(ctx, workspace, name, uid)
}

// binding runs a transaction that binds an object to the mount m. The transaction succeeds only if
// the mount's AtprotoRepo is not being deleted. The result ok reports whether the transaction's
// comparisons succeeded.
func (h *Hub) binding(ctx context.Context, m *mount, txn func(notClosing clientv3.Cmp) (ok bool, err error)) (ok bool, err error) {
	if err := h.accepts(m); err != nil {
		return false, err
	}
	ok, err = txn(h.db.NotClosing(m.Workspace, m.Name, m.UID))
	if ok || err != nil {
		return ok, err
	}
	closing, err := h.db.Closing(ctx, m.Workspace, m.Name, m.UID) // Another replica may have marked it.
	if err == nil && closing {
		err = beingDeleted(m.Name)
	}
	return false, err
}

// accepts returns an error if this replica knows that the AtprotoRepo is being deleted.
func (h *Hub) accepts(m *mount) error {
	if now := h.mountNamed(m.Workspace, m.Name); m.Closing || now != nil && now.Closing {
		return beingDeleted(m.Name)
	}
	return nil
}

// unlessClosing returns nil for errClosing, and returns other errors unchanged. The error
// errClosing is normal while an AtprotoRepo is being deleted, because its records must not get new
// objects.
func unlessClosing(err error) error {
	if errors.Is(err, errClosing) {
		return nil
	}
	return err
}

var errClosing = errors.New("is being deleted")

func beingDeleted(name string) error {
	return fmt.Errorf("%w: AtprotoRepo %q %w", ErrBinding, name, errClosing)
}

// Writing reports whether any replica is writing one of the account's records in the workspace. It
// looks for open intents, because the object of such a write may not have a view yet.
func (h *Hub) Writing(ctx context.Context, workspace, did string) (bool, error) {
	for _, s := range h.allStores() {
		below := s.db.Keys.Intent(objectdb.RefOf(s.db.ResourcePrefix, workspace, ""))
		resp, err := h.db.Etcd.Get(ctx, below, clientv3.WithPrefix())
		if err != nil {
			return false, fmt.Errorf("writes in flight: %w", err)
		}
		for _, kv := range resp.Kvs {
			it, err := objectdb.DecodeIntent(kv.Value, kv.ModRevision)
			if err != nil {
				return false, err
			}
			if uri, ok := objectdb.ParseURI(it.URI); ok && uri.DID == did {
				return true, nil
			}
		}
	}
	return false, nil
}
