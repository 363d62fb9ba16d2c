package offerings

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
)

// DefaultDirectory is the atproto relay that lists the accounts with an offering record.
const DefaultDirectory = "https://relay1.us-east.bsky.network"

// DefaultDirectoryLimit is the usual number of accounts to take from a directory.
const DefaultDirectoryLimit = 100

// OfferSearch collects accounts, and reads their offerings.
type OfferSearch struct {
	// Known lists the accounts that the user or the cluster has named.
	Known []string
	// found lists the other accounts, which come from a directory.
	found []string
	// places maps the accounts that have an AtprotoRepo to their PDSes.
	places map[string]string
}

// ListedOffer is an account that a search has found.
type ListedOffer struct {
	// Name is the account's verified handle, or its DID.
	Name, DID string
	// Offer is nil if a known account has no offering.
	Offer *Offer
}

// ReadCluster reads the PDSes of the cluster's accounts. If no account is known yet, it also adds
// the bidders that the cluster has dealt with.
func (s *OfferSearch) ReadCluster(ctx context.Context, c, contracts *client.Client) (err error) {
	if s.places, err = c.PDSes(ctx); err == nil && len(s.Known) == 0 {
		s.Known, err = Bidders(ctx, c, contracts)
	}
	return err
}

// IsPrivate reports whether the cluster's requests are out of reach for every public bidder.
func (s *OfferSearch) IsPrivate() bool { return client.OnlyPrivate(s.places) }

// Discover adds at most limit accounts from a directory. It reports whether the directory has more.
func (s *OfferSearch) Discover(ctx context.Context, directory string, limit int) (more bool, err error) {
	found, more, err := DiscoverBidders(ctx, directory, limit)
	if err == nil {
		s.found = slices.DeleteFunc(found, func(did string) bool { return slices.Contains(s.Known, did) })
	}
	return more, err
}

// Empty reports whether the search has no accounts.
func (s *OfferSearch) Empty() bool { return len(s.Known)+len(s.found) == 0 }

// Read reads the offerings. It skips and counts the directory's accounts that have no readable
// offering. A known account that cannot be read causes a PDSError, but the other results are valid.
func (s *OfferSearch) Read(ctx context.Context, ids *client.Identities) (listed []ListedOffer, skipped int, err error) {
	dids := slices.Concat(s.Known, s.found)
	offers, errs := ReadOffers(ctx, ids, dids, s.places)
	handles := ids.Handles(ctx, dids)
	for i, did := range dids {
		switch {
		case offers[i] == nil && i >= len(s.Known):
			skipped++
		case errs[i] == nil:
			listed = append(listed, ListedOffer{Name: cmp.Or(handles[did], did), DID: did, Offer: offers[i]})
		}
	}
	if err := errors.Join(errs[:len(s.Known)]...); err != nil {
		return listed, skipped, &client.PDSError{Err: err}
	}
	return listed, skipped, nil
}
