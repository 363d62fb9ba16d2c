// Package debian tests guests against Debian's own programs.
//
// The differential tests compare the agent with two programs. They compare SSH sessions with
// OpenSSH, and the effects of user data with cloud-init. Each side runs in a throwaway copy of the
// test image's root file system, inside namespaces that have no network. One more test rents a
// virtual machine with that image through the market. Run the tests as root with `make e2e-debian`.
package debian
