package supervisor

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// DefaultPorts is the default of Config.Ports.
var DefaultPorts = [2]int{31000, 32768}

func (p *Provider) portFile(port int) string {
	return filepath.Join(p.config.Dir, "ports", strconv.Itoa(port))
}

// ClaimedPorts returns the host ports of all guests in a provider's directory.
func ClaimedPorts(dir string) ([]int, error) {
	entries, err := os.ReadDir(filepath.Join(dir, "ports"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var ports []int
	for _, e := range entries {
		if port, err := strconv.Atoi(e.Name()); err == nil {
			ports = append(ports, port)
		}
	}
	return ports, nil
}

// PortOwner identifies the guest that has claimed a port. The argument dir is the provider's
// directory. The result is "" if the port is free. All ports of a guest have the same owner, with
// one exception: the SSH port of a guest that came from a pool.
func PortOwner(dir string, port int) string {
	owner, _ := os.Readlink(filepath.Join(dir, "ports", strconv.Itoa(port))) // the port may have been freed
	if i := strings.LastIndexByte(owner, '#'); i > strings.LastIndexByte(owner, '/') {
		return owner[:i]
	}
	return owner
}

// choosePorts allocates the host ports that a guest does not have yet. The guest keeps its existing ports.
func (p *Provider) choosePorts(ctx context.Context, g *guest, planned *provider.PlannedGuest) error {
	names := []string{""}
	if p.kind.OwnPorts() {
		for i := range planned.Ports {
			names = append(names, planned.Ports[i].Name)
		}
	}
	for _, name := range names {
		if g.record.port(name) != 0 {
			continue
		}
		owner := g.dir
		if name != "" {
			owner += "#" + name
		}
		port, err := p.choosePort(ctx, owner)
		if err != nil {
			return err
		}
		p.step("port")
		g.record.setPort(name, port)
		if err := g.write(); err != nil {
			return err
		}
	}
	return nil
}

// port returns the host port for a port name, or 0 if none is allocated yet. The empty name means SSH.
func (r *record) port(name string) int {
	if name == "" {
		return r.Port
	}
	return r.Ports[name]
}

func (r *record) setPort(name string, port int) {
	if name == "" {
		r.Port = port
		return
	}
	if r.Ports == nil {
		r.Ports = map[string]int{}
	}
	r.Ports[name] = port
}

// choosePort allocates a port to an owner. For a given owner, the search always begins at the same
// port. A controller may claim a port and crash before it saves the port in the guest's record. The
// next search then finds that port again.
func (p *Provider) choosePort(ctx context.Context, owner string) (int, error) {
	first, n := p.config.Ports[0], p.config.Ports[1]-p.config.Ports[0]
	h := fnv.New32a()
	_, _ = h.Write([]byte(owner)) // never fails
	for i := range n {
		port := first + (int(h.Sum32()%uint32(n))+i)%n
		ours, err := p.claim(port, owner)
		if err != nil {
			return 0, err
		}
		if !ours {
			continue
		}
		var config net.ListenConfig
		l, err := config.Listen(ctx, "tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(port)))
		if err == nil && l.Close() == nil && (p.config.ReservePort == nil || p.config.ReservePort(port)) {
			return port, nil
		}
		if err := p.freePort(port); err != nil { // Another program uses the port.
			return 0, err
		}
	}
	return 0, provider.Refuse(provider.CodeNoRoom, fmt.Errorf("none of the ports %d to %d is free", first, first+n-1))
}

// claim reserves a port for an owner, and returns false if the port has another owner. A port
// belongs to whichever owner first creates the port's file.
func (p *Provider) claim(port int, owner string) (bool, error) {
	err := os.Symlink(owner, p.portFile(port)) // A symbolic link is created atomically with its content.
	if errors.Is(err, fs.ErrExist) {
		has, err := os.Readlink(p.portFile(port))
		return err == nil && has == owner, nil
	}
	return err == nil, err
}

func (p *Provider) freePort(port int) error {
	if err := os.Remove(p.portFile(port)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// freePortsOf frees the ports of the guest in dir, or of all guests below dir. It checks each
// port's owner instead of trusting the guest's record. After an interrupted removal, the record can
// list a port that already belongs to another guest.
func (p *Provider) freePortsOf(dir string) error {
	ports, err := ClaimedPorts(p.config.Dir)
	if err != nil {
		return err
	}
	relative := strings.TrimPrefix(dir, p.config.Dir) // The directory may have moved since a port was claimed.
	for _, port := range ports {
		owner, _ := os.Readlink(p.portFile(port)) // Another guest may have freed its port in the meantime.
		if strings.Contains(owner+"#", relative+"#") || strings.Contains(owner, relative+"/") {
			if err := p.freePort(port); err != nil {
				return err
			}
			p.step("port")
		}
	}
	return nil
}
