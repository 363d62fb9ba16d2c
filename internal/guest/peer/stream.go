package peer

import (
	"context"
	"io"
	"net"
	"sync/atomic"

	"golang.org/x/crypto/ssh"
)

const (
	channelType = "port@socialweb.computer"
	// endRequest precedes the EOF of a stream that its program has ended. A reader of an SSH channel cannot
	// otherwise tell that EOF from a broken connection.
	endRequest = "end@socialweb.computer"
)

// openRequest is the data with which a caller opens a channel.
type openRequest struct{ Port uint32 }

// resetWith resets a connection when ctx ends or the agent dies, unless join has closed it cleanly.
func resetWith(ctx context.Context, conn *net.TCPConn) {
	_ = conn.SetLinger(0) // fails only if the connection is closed
	context.AfterFunc(ctx, func() { _ = conn.Close() })
}

// join copies data in both directions, and returns when the other agent has closed the channel. The
// caller must have called resetWith.
func join(ctx context.Context, channel ssh.Channel, requests <-chan *ssh.Request, conn *net.TCPConn) {
	defer context.AfterFunc(ctx, func() { _ = channel.Close() })()
	ended, closed := make(chan bool, 1), make(chan struct{})
	go func() {
		defer close(closed)
		request := <-requests
		ended <- request != nil && request.Type == endRequest
		ssh.DiscardRequests(requests)
	}()
	var sentAll atomic.Bool
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if _, err := io.Copy(channel, conn); err != nil {
			_ = channel.Close()
			return
		}
		sentAll.Store(true)
		_, _ = channel.SendRequest(endRequest, false, nil) // after an error, the other agent resets its side
		_ = channel.CloseWrite()
	}()
	if _, err := io.Copy(conn, channel); err == nil && <-ended {
		_ = conn.CloseWrite()
		select {
		case <-sent:
		case <-closed:
		}
		if sentAll.Load() {
			_ = conn.SetLinger(-1)
		}
	}
	_ = conn.Close()
	_ = channel.Close()
	<-sent
	<-closed
}
