// Package relay publishes the ports of a host that is behind NAT. It uses reverse SSH forwarding,
// as ssh -R does, so requesters need no additional protocol.
//
// Each port has the same number on the relay and on the host. After either side restarts, the
// forwarding can therefore be restored without any stored state. The relay is any OpenSSH server
// that allows remote forwarding with GatewayPorts. The relay does not have to be trusted, because
// requesters verify the guest's own host key end to end.
package relay
