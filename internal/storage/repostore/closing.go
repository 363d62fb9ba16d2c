package repostore

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// An AtprotoRepo that is being deleted gets no new objects, on any replica: objectdb/db.go says how.

// CloseRepo makes sure that from now on no replica binds an object to this
// AtprotoRepo. What was begun before is there, or is told by Writing. It is called
// again and again until the AtprotoRepo is gone.
func (h *Hub) CloseRepo(ctx context.Context, workspace, name string, uid types.UID) error {
	return h.db.MarkClosing(ctx, workspace, name, uid)
}

// binding runs a transaction that binds an object to m, with the compare that m isn't
// closing. ok tells whether its compares held.
func (h *Hub) binding(ctx context.Context, m *mount, txn func(notClosing clientv3.Cmp) (ok bool, err error)) (ok bool, err error) {
	if err := h.accepts(m); err != nil {
		return false, err
	}
	ok, err = txn(h.db.NotClosing(m.Workspace, m.Name, m.UID))
	if ok || err != nil {
		return ok, err
	}
	closing, err := h.db.Closing(ctx, m.Workspace, m.Name, m.UID) // another replica knows it to be
	if err == nil && closing {
		err = beingDeleted(m.Name)
	}
	return false, err
}

// accepts refuses a binding to an AtprotoRepo that this replica knows to be closing.
func (h *Hub) accepts(m *mount) error {
	if now := h.mountNamed(m.Workspace, m.Name); m.Closing || now != nil && now.Closing {
		return beingDeleted(m.Name)
	}
	return nil
}

// unlessClosing is nil for a record that appears where nothing is bound any more: of
// an AtprotoRepo that is being deleted none appears by itself.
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

// Writing tells whether a write of a record of this account, by any replica, has
// begun in the workspace and not ended: its object may not be in the views yet.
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
