// Package machine contains what infra-vm and infra-container share. Each of these helpers runs one
// guest that has its own operating system, which this package calls a machine. The helpers provide
// the same network, console and connection to the agent, and use these files in the guest's directory:
//
//	machine.json    a Spec
//	seed/meta-data  the machine's identity, in NoCloud format
//	lock            locked while the machine runs
//	paused          locked while the host's disk is full
//	state/          the console, and the host key and termination status that the agent reported
package machine
