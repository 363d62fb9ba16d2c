// Package httpprobe finds out whether a port of a guest answers HTTP, without requesting one of its pages.
package httpprobe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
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

// SpeaksOnlyTLS reports whether a port requires TLS. It returns an error if the port cannot be reached or stays silent.
// It sends a handshake only to a port that has refused plain HTTP, because other servers log it as garbage.
func SpeaksOnlyTLS(ctx context.Context, dial func(context.Context, int) (net.Conn, error), port int, host string) (bool, error) {
	conn, err := dial(ctx, port)
	if err != nil {
		return false, err
	}
	if status := Send(ctx, conn, "HEAD "+Path+" HTTP/1.1", host); status != 0 && status != http.StatusBadRequest {
		return false, nil
	}
	if conn, err = dial(ctx, port); err != nil {
		return false, err
	}
	defer conn.Close() //nolint:errcheck // the result is known
	err = tls.Client(conn, &tls.Config{ServerName: host, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}).HandshakeContext(ctx)
	_, hasCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	alert, hasAlert := errors.AsType[*net.OpError](err)
	if hasCertificate || hasAlert && alert.Op == "remote error" {
		return true, nil
	}
	return false, ctx.Err()
}
