package adoption

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

// UnmanagedGuest is a guest that an account has rented, but for which this installation has no
// ComputeContract.
type UnmanagedGuest struct {
	recovery.Guest
	Repo string
}

// UnmanagedGuests returns the guests that have an award but no ComputeContract. It reads the awards
// of every account for which the workspace has credentials. The last argument is the client for the
// cluster that serves ComputeContracts.
func UnmanagedGuests(ctx context.Context, c, server *client.Client) ([]UnmanagedGuest, error) {
	repos, err := c.OwnRepos(ctx)
	if err != nil {
		return nil, err
	}
	var all []UnmanagedGuest
	for _, repo := range repos {
		guests, err := c.Recovery().Guests(ctx, repo)
		if err != nil {
			return nil, err
		}
		for _, guest := range guests {
			if !slices.ContainsFunc(all, func(g UnmanagedGuest) bool { return g.Key == guest.Key }) {
				all = append(all, UnmanagedGuest{guest, repo})
			}
		}
	}
	contracts, err := server.API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(g UnmanagedGuest) bool { return recovery.Manager(contracts.Items, g.Key) != nil }), nil
}

// Inherited reports whether a guest is known to be an orphan that another installation requested before a takeover.
func Inherited(ctx context.Context, c *client.Client, g UnmanagedGuest) bool {
	if !g.Ours {
		return false
	}
	repo, err := c.Repo(ctx, g.Repo)
	return err == nil && string(repo.UID) != g.Holder
}

// FindAward returns the guest with the given award.
func FindAward(guests []UnmanagedGuest, award string) (UnmanagedGuest, error) {
	i := slices.IndexFunc(guests, func(g UnmanagedGuest) bool { return g.Key == award })
	if i < 0 {
		return UnmanagedGuest{}, fmt.Errorf("award %q is not an orphan: run `kubectl infra orphans` to list the orphans", award)
	}
	return guests[i], nil
}
