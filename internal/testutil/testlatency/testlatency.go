// Package testlatency makes a connection on loopback behave like a distant one.
package testlatency

import (
	"bytes"
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Forward returns a port on 127.0.0.1 that leads to another one with the given round trip, until the test ends.
func Forward(t testing.TB, port string, roundTrip time.Duration) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx := t.Context()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	var copying sync.WaitGroup
	t.Cleanup(copying.Wait)
	copying.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = near.Close() })
			copying.Go(func() {
				time.Sleep(roundTrip) // TCP's handshake
				if far, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
					copying.Go(func() { Copy(far, near, roundTrip/2) })
					Copy(near, far, roundTrip/2)
				}
			})
		}
	})
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
}

// Copy adds latency without limiting the throughput, and then closes the destination.
func Copy(to io.WriteCloser, from io.Reader, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	for p := range packets {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // The other direction ends the connection.
	}
	_ = to.Close()
}
