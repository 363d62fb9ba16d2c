// Package httpprobe finds out whether a port of a guest answers HTTP, without requesting one of its pages.
package httpprobe

import (
	"context"
	"fmt"
	"io"
	"net"
)

// Path is a path that no service has, because the gateway never forwards it.
const Path = "/.infra/probe"

// Send sends the first lines of a request, and closes the connection. It returns the status of the answer, or 0.
func Send(ctx context.Context, conn net.Conn, request, host string) (status int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // SSH channels have no deadlines.
	if _, err := fmt.Fprintf(conn, "%s\r\nHost: %s\r\nUser-Agent: infra-gateway\r\nConnection: close\r\n\r\n", request, host); err != nil {
		return 0
	}
	var minor int
	_, _ = fmt.Fscanf(io.LimitReader(conn, int64(len("HTTP/1.1 200"))), "HTTP/1.%d %d", &minor, &status) // The status stays 0.
	return status
}
