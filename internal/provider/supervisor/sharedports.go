package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// recordPlan writes a plan to the ledger.
//
// If guests share the host's network, a plan must not add a port that is already taken. The guest
// could not listen on that port, and its endpoint would lead to another program. Such a plan is
// refused. The ledgers record which deployment uses each port, so a stopped guest keeps its ports.
func (p *Provider) recordPlan(ctx context.Context, at deploymentDir, l *provider.Ledger, generation int64, plan *provider.Plan) error {
	if added := addedPorts(appliedPlan(l), plan); len(added) > 0 && !p.kind.OwnPorts() {
		unlock, err := lockFile(ctx, filepath.Join(p.config.Dir, "ports.lock"))
		if err != nil {
			return err
		}
		defer unlock()
		if err := p.checkPortsFree(ctx, at, added); err != nil {
			return err
		}
	}
	if err := l.SetPlan(generation, plan); err != nil {
		return err
	}
	return at.write(l)
}

// appliedPlan returns the plan whose ports a deployment has reserved. For an undeleted guest, it
// returns nil until the first Apply call.
func appliedPlan(l *provider.Ledger) *provider.Plan {
	if l.KeptDisk != "" && l.Generation == 0 {
		return nil
	}
	return l.Plan
}

// declaredPorts counts the guests that declare each port. The plan may be nil.
func declaredPorts(plan *provider.Plan) map[int32]int {
	ports := map[int32]int{}
	if plan != nil {
		for i := range plan.Guests {
			for _, port := range plan.Guests[i].Ports {
				ports[port.Port]++
			}
		}
	}
	return ports
}

// addedPorts counts, for each port, how many guests declare it in the next plan. The result
// includes only the ports whose count is higher than in the last plan.
func addedPorts(last, next *provider.Plan) map[int32]int {
	ports := declaredPorts(next)
	for port, n := range declaredPorts(last) {
		if ports[port] <= n {
			delete(ports, port)
		}
	}
	return ports
}

func (p *Provider) checkPortsFree(ctx context.Context, at deploymentDir, ports map[int32]int) error {
	taken := func(port int32, by string) error {
		return provider.Refuse(provider.CodePortTaken, fmt.Errorf("port %d is used by %s", port, by))
	}
	dirs, _ := fs.Glob(os.DirFS(p.config.Dir), "deployments/*/*") // the pattern is valid
	for _, dir := range dirs {
		other := deploymentDir{dir: filepath.Join(p.config.Dir, dir)}
		l, err := other.ledger()
		if err != nil || l == nil || other.dir == at.dir {
			continue // one unreadable ledger must not block other deployments
		}
		for port := range declaredPorts(appliedPlan(l)) {
			if ports[port] > 0 {
				return taken(port, l.Workspace+"/"+l.Name)
			}
		}
	}
	for port, guests := range ports {
		if guests > 1 {
			return taken(port, "several guests of this deployment")
		}
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(int(port))))
		if errors.Is(err, syscall.EADDRINUSE) {
			return taken(port, "a program on the host")
		}
		if err == nil {
			_ = listener.Close() // it has no connections
		}
	}
	return nil
}
