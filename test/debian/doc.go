// Package debian tests guests against Debian's own programs.
//
// The differential tests run the same SSH sessions against OpenSSH and the agent, and the same user data
// under cloud-init and the agent. Each side runs in a throwaway copy of the test image's root file
// system, in namespaces without a network. One more test boots the image as a virtual machine through
// the market. Run them as root with `make e2e-debian`.
package debian
