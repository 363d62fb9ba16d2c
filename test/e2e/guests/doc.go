// Package guests tests two installations on one control plane: a requester and a host. Their
// accounts are on two PDSes. The guests are real, and run as local processes. Each installation is
// an infra-controller process with its own service account, permissions and Lease. The tests set up
// the installations with the exact commands in docs/cluster-setup.md.
package guests
