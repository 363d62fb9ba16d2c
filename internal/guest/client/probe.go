package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// maxGreeting limits the bytes that a server may send up to and including its SSH banner.
const maxGreeting = 8 << 10

// greetings are the lines that prove that an SSH server is running. OpenSSH sends the last two
// instead of its banner when it is busy or has penalized the client's address.
var greetings = []string{"SSH-", "Exceeded MaxStartups", "Not allowed at this time"}

// Probe checks that an SSH server answers at the endpoint, without logging in. It reads the
// banner because the kernel accepts connections even for a frozen guest. It returns the
// maintenance mode that the banner reports, if any. Errors wrap ErrUnreachable.
func Probe(ctx context.Context, dial func(ctx context.Context, network, address string) (net.Conn, error), endpoint string) (guest.Maintenance, error) {
	conn, err := dial(ctx, "tcp", endpoint)
	if err != nil {
		return "", unreachable(ctx, err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// Send a client banner, because OpenSSH logs an error for a client that does not identify
	// itself. Ignore a failed write, because a busy server may already have answered and closed the
	// connection.
	_, _ = io.WriteString(conn, guest.ClientVersionPrefix+"probe\r\n")
	for lines := bufio.NewScanner(io.LimitReader(conn, maxGreeting)); lines.Scan(); {
		for _, mode := range guest.MaintenanceModes {
			if lines.Text() == mode.ServerVersion() {
				return mode, nil
			}
		}
		for _, greeting := range greetings {
			if strings.HasPrefix(lines.Text(), greeting) {
				return "", nil
			}
		}
	}
	return "", unreachable(ctx, errors.New("no SSH banner"))
}
