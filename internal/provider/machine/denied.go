package machine

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"
)

// DeniedFile is the name of the file that contains a [Denied] as JSON. The file is in the directory
// Config.Denied.
const DeniedFile = "denied.json"

// deniedMaxAge is how long a running machine uses the content of DeniedFile before it reads the file again.
const deniedMaxAge = time.Second

// Denied lists the destinations that the host's machines must not connect to. A change to the list
// also affects running machines, but only their new connections.
type Denied struct {
	// Networks are denied without exception.
	Networks []netip.Prefix `json:"networks,omitempty"`
	// Advertised contains the addresses at which clients reach the guests, and Public is the host's
	// address on the internet. Both are treated as addresses of the host, even if they are not
	// assigned to any of the host's interfaces.
	Advertised []netip.Addr `json:"advertised,omitempty"`
	Public     netip.Addr   `json:"public,omitzero"`
	// SharedPorts is an exception: the inclusive range of TCP ports at Advertised that lead to the guests of any host.
	SharedPorts [2]int `json:"sharedPorts,omitzero"`
	// GatewayPorts is another exception: the TCP ports of the host at which its own gateway faces the internet.
	GatewayPorts []uint16 `json:"gatewayPorts,omitempty"`
}

// leadsToHost reports whether an address belongs to the host's router or relay.
func (d *Denied) leadsToHost(a netip.Addr) bool {
	return a == d.Public || slices.Contains(d.Advertised, a)
}

// deniedReader rereads DeniedFile periodically. It keeps the file's directory open, so it can still
// read the file after the process has switched to the machine's unprivileged user.
type deniedReader struct {
	dir *os.Root

	mu     sync.Mutex
	last   *Denied
	readAt time.Time
}

// openDenied fails if the file is unreadable, so that no machine starts without the list.
func openDenied(dir string) (*deniedReader, error) {
	root, err := openShared(dir)
	r := &deniedReader{dir: root}
	if err == nil {
		err = r.read()
	}
	if err != nil {
		return nil, fmt.Errorf("list of denied addresses: %w", err)
	}
	return r, nil
}

func (r *deniedReader) read() error {
	r.readAt = time.Now()
	data, err := r.dir.ReadFile(DeniedFile)
	if err != nil {
		return err
	}
	d := &Denied{}
	if err := json.Unmarshal(data, d); err != nil {
		return err
	}
	r.last = d
	return nil
}

// current returns the most recent list that could be read.
func (r *deniedReader) current() *Denied {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.readAt) > deniedMaxAge {
		_ = r.read() // the previous list stays in force
	}
	return r.last
}
