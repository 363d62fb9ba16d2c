package apiserver

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/pkg/registry"
)

// handleTimeout is how long a table waits for handles that are not cached. It then shows their DIDs.
const handleTimeout = 500 * time.Millisecond

// withHandles makes a kind's table show accounts by their handles.
func (c completedConfig) withHandles(kind registry.Kind) registry.Kind {
	if s, ok := c.extra.Storage.(*repoStorage); ok {
		kind.Columns.Handles = func(ctx context.Context, dids []string) map[string]string {
			ctx, cancel := context.WithTimeout(ctx, handleTimeout)
			defer cancel()
			return s.handles.Lookup(ctx, dids)
		}
	}
	return kind
}
