package harness

import (
	"fmt"
	"maps"
	"net"
	"strconv"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// startPeer starts the second PDS in the background. That PDS stores the accounts in Options.Peers.
// Both PDSes use the first PDS's did:plc directory. startPeer therefore chooses the directory's
// port, and stores it in the first PDS's options.
//
// The returned function waits until the second PDS has started. That can happen only after the
// first PDS has started.
func (p *Plane) startPeer(first *testpds.Options) (await func() error, err error) {
	if len(p.options.Peers) == 0 {
		return func() error { return nil }, nil
	}
	if first.PLCPort, err = freePort(); err != nil {
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	address, err := testport.Free() // The reference PDS requires the address 127.0.0.1.
	if err != nil {
		return nil, err
	}
	p.PeerLane = newLane(address, fmt.Sprintf("http://127.0.0.1:%d", port))
	if err := p.PeerLane.open(); err != nil {
		return nil, err
	}
	type started struct {
		pds *testpds.Server
		err error
	}
	is := make(chan started, 1)
	o := testpds.Options{
		DataDir: p.file("peer-pds"), Accounts: p.options.Peers, Port: port,
		PLCURL: fmt.Sprintf("http://localhost:%d", first.PLCPort), PublicURL: p.peerURL(),
	}
	go func() {
		pds, err := testpds.OpenReference(o)
		is <- started{pds, err}
	}()
	return func() error {
		s := <-is
		if s.err != nil {
			return fmt.Errorf("second reference PDS: %w", s.err)
		}
		p.PeerPDS = s.pds
		maps.Copy(p.accounts, s.pds.Clients())
		return nil
	}, nil
}

func (p *Plane) peerURL() string { return "http://" + p.PeerLane.Addr }

// AtPeer returns a NewRepo option for an account in Options.Peers.
func (p *Plane) AtPeer(t testing.TB) func(*v1alpha1.AtprotoRepo) {
	t.Helper()
	return func(r *v1alpha1.AtprotoRepo) { r.Spec.PDS = p.peerURL() }
}

func freePort() (int, error) {
	address, err := testport.Free()
	if err != nil {
		return 0, err
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}
