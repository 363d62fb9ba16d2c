package repostore

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
)

// guardedRepo is a repository client that always leaves enough of the PDS's rate limit unused to
// release every guest.
type guardedRepo struct {
	atproto.Repo
	// do calls the send function if the rate limit allows the write. A nil value means that the
	// write is a deletion.
	do func(ctx context.Context, key atproto.Key, value map[string]any, send func() error) error
}

// marketWriter returns the repository for writes of market records. Each write waits for its turn.
func (m *mount) marketWriter() atproto.Repo {
	return guardedRepo{m.Repo, func(ctx context.Context, key atproto.Key, value map[string]any, send func() error) error {
		w, class := reserve.MarketWrite(key, value), writequeue.Market
		if w.Priority == reserve.Essential { // A late heartbeat can end guests, and a late release costs money.
			class = writequeue.User
		}
		ctx, release := m.hub.withTicket(ctx, class)
		defer release()
		if err := m.awaitTurn(ctx, key, w.Priority); err != nil {
			return err
		}
		return m.reserve.Do(ctx, w, send)
	}}
}

// writer returns the repository client for writes of one priority. The caller must already have
// waited for its turn; see awaitTurn.
func (m *mount) writer(p reserve.Priority) atproto.Repo {
	return guardedRepo{m.Repo, func(ctx context.Context, key atproto.Key, value map[string]any, send func() error) error {
		return m.reserve.Do(ctx, reserve.Write{Key: key, Value: value, Priority: p}, send)
	}}
}

// PutRecord implements atproto.Repo.
func (r guardedRepo) PutRecord(ctx context.Context, key atproto.Key, value map[string]any, swap atproto.Swap) (res atproto.PutResult, err error) {
	err = r.do(ctx, key, value, func() error {
		res, err = r.Repo.PutRecord(ctx, key, value, swap)
		return err
	})
	return res, err
}

// DeleteRecord implements atproto.Repo.
func (r guardedRepo) DeleteRecord(ctx context.Context, key atproto.Key, swap atproto.Swap) (commit *atproto.Commit, err error) {
	err = r.do(ctx, key, nil, func() error {
		commit, err = r.Repo.DeleteRecord(ctx, key, swap)
		return err
	})
	return commit, err
}

func (s *Store) priority(w publicWrite) reserve.Priority {
	if w.final { // A deletion is waiting for this write.
		return reserve.Progress
	}
	if w.publishes() {
		return reserve.Background
	}
	if s.mapper.Binding(w.obj).RepoName == "" { // deletes the record
		return reserve.Progress
	}
	if r, ok := s.mapper.(mapping.Releaser); ok && w.base.Obj != nil && r.Releases(w.base.Obj, w.obj) {
		return reserve.Essential
	}
	return reserve.Edit
}
