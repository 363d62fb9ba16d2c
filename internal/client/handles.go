package client

import "context"

// handleHolder is a summary that shows an account.
type handleHolder interface {
	// handleField returns the account's DID, and the field that receives its handle.
	handleField() (did string, handle *string)
}

func (g *GuestSummary) handleField() (did string, handle *string) { return g.Host, &g.HostHandle }

// AddHandles sets the handle of each item's account, if that handle can be verified in time.
func AddHandles[T handleHolder](ctx context.Context, ids *Identities, items []T) {
	dids := make([]string, len(items))
	for i, item := range items {
		dids[i], _ = item.handleField()
	}
	handles := ids.Handles(ctx, dids)
	for _, item := range items {
		did, handle := item.handleField()
		*handle = handles[did]
	}
}
