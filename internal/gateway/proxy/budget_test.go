package proxy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// block charges some bytes, and returns a function that reports whether the transfer was evicted.
func block(s *Server, t transfer) (isEvicted func() bool) {
	c := &charge{transfer: t, evicted: make(chan struct{})}
	s.charge(c)
	return func() bool { return c.removed }
}

// Two downloads block at the same time, so the charges for their writes and for their windows alternate.
func TestTheBudgetEvictsOnlyAsManyStreamsAsNecessary(t *testing.T) {
	s := NewServer(t.Context(), nil)
	s.SetBudget(2 * WindowMiB)
	first, second := &stream{}, &stream{}
	var evicted []func() bool
	for _, bytes := range []int64{readAheadBytes, windowBytes - readAheadBytes} {
		evicted = append(evicted, block(s, first.transfer(bytes)), block(s, second.transfer(bytes)))
	}
	for i, want := range []bool{true, false, true, false} {
		require.Equal(t, want, evicted[i](), "charge %d", i)
	}
}

func TestEvictionBeginsWithTheHeaviestConnection(t *testing.T) {
	s := NewServer(t.Context(), nil)
	s.SetBudget(4 * WindowMiB)
	heavy := &visitorConn{}
	pausedVideo := block(s, transfer{socket: &visitorConn{}, bytes: windowBytes})
	queued := block(s, (&stream{socket: heavy}).transfer(queuedBytes))
	firstPhoto := block(s, (&stream{socket: heavy}).transfer(windowBytes))
	secondPhoto := block(s, (&stream{socket: heavy}).transfer(windowBytes))
	require.Equal(t, []bool{false, false, true, false}, []bool{pausedVideo(), queued(), firstPhoto(), secondPhoto()})

	s.MaxWaiting = 3
	s.SetBudget(DefaultBufferMiB)
	crowded := &visitorConn{}
	var tiny []func() bool
	for range 5 {
		tiny = append(tiny, block(s, (&stream{socket: crowded}).transfer(1)))
	}
	require.False(t, pausedVideo(), "many small charges have evicted another visitor")
	require.True(t, tiny[0]())
}
