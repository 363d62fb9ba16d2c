package proxy

import (
	"errors"
	"net"
	"time"
)

type firstByte struct {
	data []byte
	err  error
}

// settle returns an error if a new connection ends within the duration. The request is then still unsent.
func settle(conn net.Conn, duration time.Duration) (net.Conn, error) {
	settled := &guestConn{Conn: conn, turn: make(chan struct{}, 1)}
	if duration == 0 {
		return settled, nil
	}
	read := make(chan firstByte, 1)
	go func() { // SSH channels have no deadlines. The read ends with the connection at the latest.
		data := make([]byte, 1)
		n, err := conn.Read(data)
		read <- firstByte{data[:n], err}
	}()
	select {
	case <-time.After(duration):
	case first := <-read:
		if first.err != nil {
			return nil, errors.Join(first.err, conn.Close())
		}
		read <- first
	}
	settled.firstRead = read
	return settled, nil
}
