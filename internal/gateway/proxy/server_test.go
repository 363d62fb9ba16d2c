package proxy

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// The budget allows two blocked writes. Of three, the first is reset, and the others finish and free the budget.
func TestLongestBlockedWriteIsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t.Context(), nil)
		s.SetBudget(3 * WindowMiB)
		var visitors []net.Conn
		for range 3 {
			ours, theirs := net.Pipe()
			visitors = append(visitors, theirs)
			go (&visitorConn{Conn: ours, server: s}).Write([]byte{1}) //nolint:errcheck // the visitor's read has the result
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

func TestEndlessHandshakesAreBounded(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := NewServer(t.Context(), http.NotFoundHandler())
	server.MaxWaiting, server.ReadTimeout = 2, time.Hour
	go server.ServeSecure(listener, &tls.Config{}) //nolint:errcheck // it ends with Close
	t.Cleanup(func() { _ = server.Close() })
	var conns []net.Conn
	for range 3 {
		conn, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
	}
	require.NoError(t, conns[0].SetDeadline(time.Now().Add(testwait.Timeout)))
	_, err = conns[0].Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.NoError(t, conns[1].SetDeadline(time.Now().Add(10*time.Millisecond)))
	_, err = conns[1].Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}
