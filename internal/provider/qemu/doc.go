// Package qemu is the provider that runs guests as virtual machines on this host, with one infra-vm
// process each. Package local stores their state and handles everything that is not specific to
// virtual machines. Downloaded images are cached in <dir>/images under their checksum.
package qemu

// Name by which ManagedDeployments and ComputeOffers call the provider.
const Name = "qemu"
