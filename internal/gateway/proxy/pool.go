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
	// arriving has the attempts whose response net/http is parsing or returning. An attempt that waits for more bytes
	// is not among them, so a guest cannot delay closeIdle.
	arriving map[*attempt]bool
	// closeDue is true if closeIdle has had to wait for them.
	closeDue bool
}

// roundTrip sends the request of an attempt, and sets the attempt's connection.
func (p *pool) roundTrip(r *http.Request, a *attempt) (*http.Response, error) {
	returned := false
	setArriving := func(arriving bool) {
		p.update(func() {
			if arriving && !returned {
				p.arriving[a] = true
			} else {
				delete(p.arriving, a)
			}
		})
	}
	defer func() {
		if a.conn != nil {
			a.conn.setArriving.Store(nil)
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
			a.conn.setArriving.Store(&setArriving)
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
