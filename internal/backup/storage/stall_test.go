package storage

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A server accepts requests and never answers. The connection's own timeout must end the request.
func TestS3GivesUpOnSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := s3Config("http://127.0.0.1/bucket")
		c.Dial = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			return client, nil
		}
		for _, err := range requireAllFail(t.Context(), t, mustS3(t, c), ErrUnavailable) {
			require.ErrorContains(t, err, "i/o timeout")
		}
	})
}
