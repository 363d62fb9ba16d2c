package compose

import (
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// fixedPorts are the ports at which clients expect a protocol, because they cannot be told another one.
var fixedPorts = map[int32]string{25: "SMTP", 53: "DNS"}

// warnOfPublicPorts names what requires a particular public port, which a guest does not get.
func (p *Project) warnOfPublicPorts() {
	for _, port := range p.Ports {
		if protocol := fixedPorts[port.Number]; protocol != "" && !port.Loopback {
			p.warnf("the service %s publishes port %d, but the host chooses each public port, so others cannot reach it by %s",
				port.Service, port.Number, protocol)
		}
		if port.Number == 443 && slices.Contains(p.Ports, Port{Service: port.Service, Number: 80}) {
			p.warnf("the service %s publishes ports 80 and 443, but the host chooses each public port, so it cannot obtain its own "+
				"certificates through them; let it serve plain HTTP, and run kubectl infra expose", port.Service)
		}
	}
}

// warnOfGracePeriods reports if the services can take longer to stop than a planned end waits.
func (p *Project) warnOfGracePeriods() {
	dependencies := map[string][]string{}
	for name := range p.model.Services {
		dependencies[name] = slices.Collect(maps.Keys(p.model.Services[name].DependsOn))
	}
	var total time.Duration
	for _, group := range project.StopOrder(dependencies) {
		var longest time.Duration
		for _, name := range group {
			if period := p.model.Services[name].StopGracePeriod; period != nil {
				longest = max(longest, time.Duration(*period))
			}
		}
		total += longest
	}
	if total > project.MaxGracePeriod {
		p.warnf("by their stop_grace_period, the services can take %s to stop, but a move, a restart or a deletion waits only %s",
			total, project.MaxGracePeriod)
	}
}
