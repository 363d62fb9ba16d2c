package remote

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

// stream is a net.Conn without addresses and deadlines.
type stream struct {
	io.Reader
	io.Writer
	// end may be called several times.
	end func()
}

func (s *stream) Close() error {
	s.end()
	return nil
}

func (*stream) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*stream) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*stream) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (*stream) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (*stream) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }

// Join copies between a connection and a pair of streams until either side or ctx ends, and closes the connection.
// A read from in can outlast the call, but a write to out cannot.
func Join(ctx context.Context, conn net.Conn, in io.Reader, out io.Writer) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	go func() {
		defer cancel()
		_, _ = io.Copy(conn, in) // The protocol on top reports an early end.
	}()
	_, _ = io.Copy(out, conn)
}

func onlyHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}
