// Package relay publishes the ports of a host behind NAT through reverse SSH forwarding, as ssh -R
// does.
//
// Each port has the same number on the relay as on the host, so no state is needed to restore the
// forwarding after either side restarts. The relay is any OpenSSH server that allows remote
// forwarding with GatewayPorts. The relay is not trusted, because requesters verify the guest's own
// host key end to end.
package relay
