package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// upload is the body of a request. It cancels the request if the visitor stops sending.
type upload struct {
	io.ReadCloser
	timeout time.Duration
	cancel  context.CancelCauseFunc
	// unfinished is true until the whole body has been read.
	unfinished atomic.Bool
}

// begin replaces a request's body. Without full duplex, net/http discards up to 256 KiB of the body
// when the response starts.
func (u *upload) begin(r *http.Request, controller *http.ResponseController) {
	u.ReadCloser, r.Body = r.Body, u
	u.unfinished.Store(true)
	_ = controller.EnableFullDuplex()
	_ = controller.SetReadDeadline(time.Time{})
}

func (u *upload) Read(p []byte) (int, error) {
	timer := time.AfterFunc(u.timeout, func() { u.cancel(errStalled) })
	defer timer.Stop()
	n, err := u.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		u.unfinished.Store(false)
	}
	return n, err
}

// end abandons the rest of the body, for which net/http would wait without a deadline.
func (u *upload) end(controller *http.ResponseController) {
	if u.unfinished.Load() {
		_ = controller.SetReadDeadline(time.Now().Add(time.Second))
		_ = u.Close() // the connection is not reused
	}
}
