// Package guests tests a requester's and a host's installation on one control plane, with accounts
// on two PDSes and real guests that run as local processes. Each installation is an infra-controller
// process with its own service account, permissions and Lease, set up with the exact commands in
// docs/deploy.md.
package guests
