// Package testdns is a nameserver for tests.
package testdns

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Zone contains the records of a Server. All other names do not exist.
type Zone struct {
	// Handles maps handles to DIDs.
	Handles map[string]string
	// Hosts maps host names to IPv4 addresses.
	Hosts map[string]string
}

// Server answers queries over UDP.
type Server struct{ conn net.PacketConn }

// Start serves a zone at an address until the test ends.
func Start(t testing.TB, address string, zone Zone) *Server {
	t.Helper()
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buffer := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if query.Unpack(buffer[:n]) != nil || len(query.Questions) != 1 {
				continue
			}
			if response, err := zone.answer(&query).Pack(); err == nil {
				_, _ = conn.WriteTo(response, from) // the client retries
			}
		}
	}()
	t.Cleanup(func() {
		_ = conn.Close() // it only ends the loop
		<-done
	})
	return &Server{conn}
}

// Dial connects to the server. It has the signature of net.Resolver.Dial.
func (s *Server) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "udp", s.conn.LocalAddr().String())
}

func (z Zone) answer(query *dnsmessage.Message) *dnsmessage.Message {
	q := query.Questions[0]
	m := &dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
	name := strings.TrimSuffix(q.Name.String(), ".")
	var body dnsmessage.ResourceBody
	switch handle, isHandle := strings.CutPrefix(name, "_atproto."); {
	case isHandle && z.Handles[handle] != "" && q.Type == dnsmessage.TypeTXT:
		body = &dnsmessage.TXTResource{TXT: []string{"did=" + z.Handles[handle]}}
	case z.Hosts[name] == "":
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		body = &dnsmessage.AResource{A: netip.MustParseAddr(z.Hosts[name]).As4()}
	}
	if body != nil {
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: body}}
	}
	return m
}
