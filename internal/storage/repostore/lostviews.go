package repostore

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A view is lost if its record still has an identity. The next resync of the repository rebuilds it.
// Until then, a read must not omit the object, because controllers would delete its dependents.

// unreadRepo is a repository whose views a read has not brought up to date.
type unreadRepo struct {
	name, did string
	mount     *mount // nil if the repository is not mounted
}

// withdrawn reports whether the repository's access is None.
func (r unreadRepo) withdrawn() bool { return r.mount != nil && r.mount.Access == AccessNone }

// lostView returns the error for a read that would omit the named object.
func (r unreadRepo) lostView(name string) error {
	if r.withdrawn() {
		return fmt.Errorf("%w: AtprotoRepo %q has spec.access None, and the view of %q was lost: it will be restored when its record is read", ErrNotMounted, r.name, name)
	}
	return fmt.Errorf("%w: AtprotoRepo %q is unavailable, and the view of %q was lost: it will be restored when its record is read; "+
		"to list the other objects until then, set the AtprotoRepo's spec.access to None", ErrNotMounted, r.name, name)
}

// requireViews returns an error if a list would omit a lost view. It ignores a repository whose
// access is None, which is how a user gives up an account that will never be readable again.
func (h *Hub) requireViews(ctx context.Context, ws string, unread []unreadRepo) error {
	for _, r := range unread {
		if r.withdrawn() {
			continue
		}
		for _, s := range h.allStores() {
			lost, err := s.db.LostView(ctx, ws, r.did, "")
			if err != nil {
				return err
			}
			if lost != "" {
				return r.lostView(lost)
			}
		}
	}
	return nil
}

// restoreLostView waits for the repository that has lost the view of an object, if there is one. It
// returns an error if that repository cannot be read, even if it allows stale reads.
func (s *Store) restoreLostView(ctx context.Context, ref objectdb.Ref, unread []unreadRepo) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for _, r := range unread {
		g.Go(func() error {
			lost, err := s.db.LostView(ctx, ref.Workspace, r.did, ref.Name)
			if err != nil || lost == "" {
				return err
			}
			if r.mount == nil || r.withdrawn() || r.mount.barrierForRead(ctx) != nil {
				return r.lostView(lost)
			}
			return nil
		})
	}
	return g.Wait()
}
