package client

import (
	"context"
	"fmt"
	"net"
	"time"
)

// proxyCloseTime is how long a proxy in a guest may take to close a connection for which it finds no service.
const proxyCloseTime = 200 * time.Millisecond

// PortDialer connects to a port of a guest, as [Client.DialPort] does.
type PortDialer func(ctx context.Context, port int) (net.Conn, error)

// CheckListening returns an error that wraps ErrPortClosed unless a service waits for requests at a port.
// Docker's proxy accepts every connection, so one that ends at once also counts as refused.
func CheckListening(ctx context.Context, dial PortDialer, port int) error {
	conn, err := dial(ctx, port)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // it only ends the read
	read := make(chan int, 1)
	go func() {
		n, _ := conn.Read(make([]byte, 1))
		read <- n
	}()
	select {
	case <-time.After(proxyCloseTime):
	case n := <-read:
		if n == 0 {
			return fmt.Errorf("%w: %d", ErrPortClosed, port)
		}
	}
	return nil
}
