// Package relay publishes the ports of a host behind NAT through reverse SSH forwarding, as ssh -R does.
//
// Each port has the same number on the relay as on the host, so no state is needed to restore it after a restart
// of either side. The relay is any OpenSSH server that allows remote forwarding with GatewayPorts. It is not
// trusted: requesters verify the guest's own host key through it.
package relay
