//go:build postgres

package pgetcd

import (
	"context"
	"time"
)

// IsListening reports whether the listener has connected, which it does in the background.
func (s *Server) IsListening() bool { return s.since.Load() != nil }

// ConnectedFor backdates the listener's connection. A listener that connects later overwrites the time.
func (s *Server) ConnectedFor(d time.Duration) {
	began := time.Now().Add(-d)
	s.since.Store(&began)
}

// MaxHistory is how many bytes of past versions a server keeps, about.
const MaxHistory = maxHistory

// Leap is over how many revisions a start goes.
const RevisionGap = revisionGap

// Formats is how many formats of the store this program knows.
var Formats = len(steps)

// Expired are the leases that the server would end.
func (s *Server) Expired(ctx context.Context) ([]int64, error) { return s.expired(ctx) }

// Lock is the number of the store's advisory lock.
func (c Config) Lock() int64 { return c.lock() }
