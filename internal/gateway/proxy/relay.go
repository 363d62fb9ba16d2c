package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
)

// These are the sizes of the two buffers of a relayed connection. An idle connection keeps them.
const relayUploadBytes, relayDownloadBytes = 32 << 10, 64 << 10

// Relay copies between a client and the service that dial reaches, until both have finished sending or ctx ends. Blocked writes to the
// client count toward the budget. Relay closes both connections. After a failure it resets the client's, so that the client
// cannot take a truncated stream for a complete one.
func (s *Server) Relay(ctx context.Context, conn net.Conn, dial func(context.Context) (net.Conn, error)) {
	client := &visitorConn{Conn: conn, server: s}
	dialing, stopDialing := context.WithTimeout(ctx, ConnectTimeout)
	service, err := dial(dialing)
	stopDialing()
	if err != nil {
		client.reset()
		return
	}
	abort := func() {
		client.reset()
		_ = service.Close() // The copies end with their errors.
	}
	defer context.AfterFunc(ctx, abort)()
	var uploading sync.WaitGroup
	uploading.Go(func() {
		// After a failed write, the client must still receive what the service has sent before it closed.
		readErr, _ := pass(service, client, relayUploadBytes)
		if readErr != nil {
			abort()
		}
		_ = closeWrite(service) // It fails only if the service has closed.
	})
	if err := download(client, service); err != nil {
		abort()
	}
	uploading.Wait()
	_, _ = client.Close(), service.Close() // Everything is sent.
}

// download passes on the end of the service's stream only if the service has ended it.
func download(client *visitorConn, service net.Conn) error {
	if err := errors.Join(pass(client, service, relayDownloadBytes)); err != nil {
		return err
	}
	if confirmer, ok := service.(eofConfirmer); ok {
		if err := confirmer.ConfirmEOF(); err != nil {
			return err
		}
	}
	return client.CloseWrite()
}

// pass is like [io.Copy], and says which side has failed.
func pass(to io.Writer, from io.Reader, size int) (readErr, writeErr error) {
	chunk := make([]byte, size)
	for {
		n, err := from.Read(chunk)
		if n > 0 {
			if _, err := to.Write(chunk[:n]); err != nil {
				return nil, err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil, nil
		} else if err != nil {
			return err, nil
		}
	}
}
