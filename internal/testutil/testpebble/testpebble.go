// Package testpebble runs Pebble, the test certificate authority of Let's Encrypt, in the test's process.
package testpebble

import (
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
)

// Options configures a Pebble.
type Options struct {
	// Address is the IPv4 address of every name. Pebble validates it at HTTPPort and HTTPSPort.
	Address             string
	HTTPPort, HTTPSPort int
	// Lifetime is that of the certificates. It defaults to 90 days.
	Lifetime time.Duration
}

// Pebble is a running certificate authority.
type Pebble struct {
	// Handler serves the ACME API. Serve it over TLS.
	Handler http.Handler
	// Root is the PEM of the certificate that a visitor must trust.
	Root []byte
}

// DirectoryPath is the path of the ACME directory.
const DirectoryPath = wfe.DirectoryPath

// New returns a Pebble that validates each name for real. Its goroutines never end.
func New(t testing.TB, o Options) *Pebble {
	t.Helper()
	for name, value := range map[string]string{"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"} {
		require.NoError(t, os.Setenv(name, value)) //nolint:usetesting // parallel tests all set the same values
	}
	quiet, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	authority := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: uint64(o.Lifetime.Seconds())}})
	validator := va.New(quiet, o.HTTPPort, o.HTTPSPort, false, resolveAll(t, o.Address), store)
	front := wfe.New(quiet, store, validator, authority, []string{"pebble.letsencrypt.org"}, false, false, 1, 1)
	return &Pebble{Handler: withConnectionErrors(front.Handler()), Root: authority.GetRootCert(0).PEM()}
}

// resolveAll starts a nameserver that gives every name one IPv4 address. Pebble queries it over TCP.
func resolveAll(t testing.TB, address string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go dns.ActivateAndServe(listener, nil, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) { //nolint:errcheck // it ends with the listener
		reply := new(dns.Msg).SetReply(query)
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}, A: net.ParseIP(address)}}
		}
		_ = w.WriteMsg(reply) // Pebble reports the failure
	}))
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

// withConnectionErrors corrects the type of one error. Pebble reports a closed port as "connection" in the HTTP
// challenge, as RFC 8555 does, but as "unauthorized" in the TLS challenge. A client tries them in any order.
func withConnectionErrors(pebble http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		pebble.ServeHTTP(response, r)
		body := response.Body.String()
		if strings.Contains(body, "Failed to connect to ") {
			body = strings.ReplaceAll(body, "acme:error:unauthorized", "acme:error:connection")
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = io.WriteString(w, body)
	})
}
