package client

import "context"

// HandleHolder is a summary that shows an account.
type HandleHolder interface {
	// HandleField returns the account's DID, and the field that receives its handle.
	HandleField() (did string, handle *string)
}

// HandleField implements HandleHolder.
func (g *GuestSummary) HandleField() (did string, handle *string) { return g.Host, &g.HostHandle }

// AddHandles sets the handle of each item's account, if that handle can be verified in time.
func AddHandles[T HandleHolder](ctx context.Context, ids *Identities, items []T) {
	dids := make([]string, len(items))
	for i, item := range items {
		dids[i], _ = item.HandleField()
	}
	handles := ids.Handles(ctx, dids)
	for _, item := range items {
		did, handle := item.HandleField()
		*handle = handles[did]
	}
}
