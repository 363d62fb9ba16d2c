package kubectlinfra

import (
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// warnOfClosedPorts names the public ports that --port no longer lists.
func (r *deployRun) warnOfClosedPorts(was, is []v1alpha1.ContractPort) {
	for _, old := range was {
		if !slices.ContainsFunc(is, func(p v1alpha1.ContractPort) bool { return p.Port == old.Port }) {
			r.warn("--port replaces the earlier list, so it closes port %d: to keep it, add --port %[1]d. "+
				"For a port that stays the same in a move, run: kubectl infra expose %s %[1]d --tcp --public", old.Port, r.args())
		}
	}
}

// checkPorts refuses a new public port that leads to no service. It only warns of the earlier ones and of the routes, because
// a pipeline must be able to remove a service.
func (r *deployRun) checkPorts(d *client.Deployment) error {
	if r.project == nil || r.project.UsesHostNetwork {
		return nil
	}
	for _, port := range d.Declared(client.GuestContract).Ports {
		if slices.ContainsFunc(r.project.Ports, func(p compose.Port) bool { return p.Number == port.Port && !p.Loopback }) {
			continue
		}
		unused := fmt.Errorf("no service publishes the public port %d beyond the loopback interface: correct --port, which is 8080 for \"8080:80\"", port.Port)
		if r.before == nil || !slices.ContainsFunc(r.before.Declared(client.GuestContract).Ports, func(p v1alpha1.ContractPort) bool { return p.Port == port.Port }) {
			return unused
		}
		r.warn("%v", unused)
	}
	for _, route := range d.Spec.Routes {
		if route.Contract == client.GuestContract && !slices.ContainsFunc(r.project.Ports, func(p compose.Port) bool { return p.Number == route.Port }) {
			r.warn("%s leads to port %d, which no service publishes: run kubectl infra expose %s PORT --host %[1]s", route.Host, route.Port, r.args())
		}
	}
	for _, route := range d.Spec.TCPRoutes {
		if route.Contract == client.GuestContract && !slices.ContainsFunc(r.project.Ports, func(p compose.Port) bool { return p.Number == route.Port }) {
			r.warn("the gateway's port %d leads to port %d, which no service publishes: publish it, or run kubectl infra expose %s --tcp --listen %[1]d --remove",
				route.Listen, route.Port, r.args())
		}
	}
	return nil
}

// printPorts says how to reach each port of the project.
func (r *deployRun) printPorts(d *client.Deployment) {
	var private []int32
	for _, port := range r.project.Ports {
		reach := projectPortAddresses(d, port.Number)
		if len(reach) == 0 {
			reach, private = []string{"private"}, append(private, port.Number)
		}
		fmt.Fprintf(r.Out, "Port %d of %s: %s\n", port.Number, port.Service, strings.Join(reach, ", "))
	}
	for _, number := range r.hostNetworkPorts(d) {
		fmt.Fprintf(r.Out, "Port %d: %s\n", number, strings.Join(projectPortAddresses(d, number), ", "))
	}
	if len(private) == 0 || r.dryRun != dryRunNone {
		return
	}
	port := "PORT"
	if len(private) == 1 {
		port = fmt.Sprint(private[0])
	}
	fmt.Fprintf(r.hints(), "To open it at localhost:8080, run: kubectl infra ssh %s -N -L 8080:localhost:%s\n", r.args(), port)
	fmt.Fprintf(r.hints(), "To give it an HTTPS name, run: kubectl infra expose %s %s --host app.example.net\n", r.args(), port)
}

// hostNetworkPorts returns the reachable ports that the Compose file does not list, because a service has network_mode: host.
func (r *deployRun) hostNetworkPorts(d *client.Deployment) (numbers []int32) {
	if !r.project.UsesHostNetwork {
		return nil
	}
	for _, port := range d.Declared(client.GuestContract).Ports {
		numbers = append(numbers, port.Port)
	}
	for _, route := range compute.AllRoutes(d.Spec) {
		if route.Contract == client.GuestContract {
			numbers = append(numbers, route.Port)
		}
	}
	slices.Sort(numbers)
	return slices.DeleteFunc(slices.Compact(numbers), func(number int32) bool {
		return slices.ContainsFunc(r.project.Ports, func(p compose.Port) bool { return p.Number == number })
	})
}

// projectPortAddresses returns the names and public addresses of a port of the guest.
func projectPortAddresses(d *client.Deployment, number int32) (addresses []string) {
	for _, route := range d.Spec.Routes {
		if route.Contract == client.GuestContract && route.Port == number {
			addresses = append(addresses, routing.Origin(d, route.Host))
		}
	}
	for _, route := range d.Spec.TCPRoutes {
		if route.Contract == client.GuestContract && route.Port == number {
			addresses = append(addresses, routing.TCPRouteURL(d, route.Listen))
		}
	}
	for _, port := range d.Declared(client.GuestContract).Ports {
		if port.Port != number {
			continue
		}
		address := "public"
		for i := range d.Status.Guests {
			for _, e := range d.Status.Guests[i].Endpoints {
				if e.Name == port.Name {
					address = addressCell(e)
				}
			}
		}
		addresses = append(addresses, address)
	}
	return addresses
}
