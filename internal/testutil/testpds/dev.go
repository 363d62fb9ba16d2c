package testpds

import (
	"net"
	"net/url"
	"strconv"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// StartDev starts the embedded PDS on loopback, and stops it when the test ends. It keeps its data
// in memory unless Options.DataDir is set.
func StartDev(t testing.TB, o Options) *Server {
	t.Helper()
	c := devpds.Config{
		Dir: o.DataDir, Memory: o.DataDir == "",
		Limits: devpds.Limits{Enabled: o.RateLimits}, MaxBuffer: o.MaxBuffer, Backfill: o.Backfill,
	}
	c.ListenAddr = net.JoinHostPort("127.0.0.1", strconv.Itoa(o.Port))
	if o.Port == 0 {
		free, err := testport.Free() // a restart can reuse this port
		if err != nil {
			t.Fatalf("embedded PDS: %v", err)
		}
		c.ListenAddr = free
	} else if err := testport.Await(c.ListenAddr); err != nil { // the previous PDS may have just closed the port
		t.Fatalf("embedded PDS: %v", err)
	}
	for _, name := range o.accounts() {
		c.Accounts = append(c.Accounts, devpds.AccountConfig{Handle: name + ".test"})
	}
	p, err := devpds.Open(c)
	if err != nil {
		t.Fatalf("embedded PDS: %v", err)
	}
	stop := func() {
		if err := p.Close(); err != nil {
			t.Errorf("embedded PDS: close: %v", err)
		}
	}
	t.Cleanup(stop)
	u, err := url.Parse(p.URL())
	if err != nil {
		t.Fatalf("embedded PDS: %v", err)
	}
	port, err := strconv.Atoi(u.Port())
	if err != nil {
		t.Fatalf("embedded PDS: %v", err)
	}
	s := &Server{
		URL: p.URL(), PLCURL: p.URL(), AdminPassword: p.AdminPassword(),
		DataDir: o.DataDir, Port: port, Stop: stop, Kill: stop,
	}
	for _, a := range p.Accounts() {
		s.Accounts = append(s.Accounts, Account{Handle: a.Handle, DID: a.DID, Password: a.Password})
	}
	return s
}
