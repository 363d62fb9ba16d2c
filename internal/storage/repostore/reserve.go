package repostore

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// guardedRepo is a repository whose writes leave enough points to release every guest.
type guardedRepo struct {
	atproto.Repo
	guard    *reserve.Guard
	classify func(atproto.Key, map[string]any) reserve.Write
}

// marketWriter returns the repository for writes of market records.
func (m *mount) marketWriter() atproto.Repo {
	return guardedRepo{m.Repo, m.reserve, reserve.MarketWrite}
}

// writer returns the repository for writes of one priority.
func (m *mount) writer(p reserve.Priority) atproto.Repo {
	return guardedRepo{m.Repo, m.reserve, func(key atproto.Key, value map[string]any) reserve.Write {
		return reserve.Write{Key: key, Value: value, Priority: p}
	}}
}

// PutRecord implements atproto.Repo.
func (r guardedRepo) PutRecord(ctx context.Context, key atproto.Key, value map[string]any, swap atproto.Swap) (res atproto.PutResult, err error) {
	err = r.guard.Do(ctx, r.classify(key, value), func() error {
		res, err = r.Repo.PutRecord(ctx, key, value, swap)
		return err
	})
	return res, err
}

// DeleteRecord implements atproto.Repo.
func (r guardedRepo) DeleteRecord(ctx context.Context, key atproto.Key, swap atproto.Swap) (commit *atproto.Commit, err error) {
	err = r.guard.Do(ctx, r.classify(key, nil), func() error {
		commit, err = r.Repo.DeleteRecord(ctx, key, swap)
		return err
	})
	return commit, err
}

func (s *Store) priority(w publicWrite) reserve.Priority {
	if w.publishes() {
		return reserve.Background
	}
	if r, ok := s.mapper.(mapping.Releaser); ok && w.base.Obj != nil && r.Releases(w.base.Obj, w.obj) {
		return reserve.Essential
	}
	return reserve.Edit
}
