package proxy

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// The budget allows two blocked writes. Of three, the first is reset, and the others finish and free the budget.
func TestLongestBlockedWriteIsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t.Context(), nil)
		s.BufferMiB = 2 * WindowMiB
		var visitors []net.Conn
		for range 3 {
			ours, theirs := net.Pipe()
			visitors = append(visitors, theirs)
			go visitorConn{ours, s}.Write([]byte{1}) //nolint:errcheck // the visitor's read has the result
			time.Sleep(time.Second)
		}
		for i, want := range []error{io.EOF, nil, nil} {
			_, err := visitors[i].Read(make([]byte, 1))
			require.Equal(t, want, err, "visitor %d", i)
		}
		synctest.Wait()
		require.Zero(t, s.blocked.Len())
	})
}
