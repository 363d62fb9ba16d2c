package proxy

import (
	"net/http"
	"net/http/httptrace"
	"sync"
)

// pool protects the responses of a Transport. If a response has no body, net/http makes its connection idle before it returns
// that response. Closing the connection in between, or canceling its next request, would turn the response into an error.
type pool struct {
	transport *http.Transport

	mu sync.Mutex
	// arriving has the attempts whose response has begun, but has not been returned yet.
	arriving map[*attempt]bool
	// closeDue is true if closeIdle has had to wait for them.
	closeDue bool
}

// roundTrip sends the request of an attempt, and sets the attempt's connection.
func (p *pool) roundTrip(r *http.Request, a *attempt) (*http.Response, error) {
	returned := false
	defer func() {
		if a.conn != nil {
			<-a.conn.turn
		}
		p.update(func() {
			returned = true
			delete(p.arriving, a)
		})
	}()
	return p.transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { // Because of forbidReplay, this is called at most once.
			a.conn = info.Conn.(*guestConn)
			a.conn.turn <- struct{}{}
			a.conn.received.Store(0)
		},
		GotFirstResponseByte: func() {
			p.update(func() {
				if !returned {
					p.arriving[a] = true
				}
			})
		},
	})))
}

// closeIdle closes the idle connections as soon as no response is arriving. It does not wait for that.
func (p *pool) closeIdle() { p.update(func() { p.closeDue = true }) }

func (p *pool) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if change(); p.closeDue && len(p.arriving) == 0 {
		p.closeDue = false
		p.transport.CloseIdleConnections()
	}
}
