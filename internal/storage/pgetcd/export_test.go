//go:build postgres

package pgetcd

import (
	"context"
	"time"
)

// IsListening reports whether the listener has connected. The listener connects in the background.
func (s *Server) IsListening() bool { return s.since.Load() != nil }

// ConnectedFor pretends that the listener has been connected for the duration d. If the listener
// connects after this call, it overwrites the simulated time.
func (s *Server) ConnectedFor(d time.Duration) {
	began := time.Now().Add(-d)
	s.since.Store(&began)
}

// MaxHistory is the approximate number of bytes of history that a server keeps.
const MaxHistory = maxHistory

// RevisionGap is the number of revisions that a server skips each time it starts.
const RevisionGap = revisionGap

// Formats is the newest store format that this program supports.
var Formats = len(steps)

// Expired returns the leases that the server would revoke now.
func (s *Server) Expired(ctx context.Context) ([]int64, error) { return s.expired(ctx) }

// Lock returns the key of the store's advisory lock.
func (c Config) Lock() int64 { return c.lock() }
