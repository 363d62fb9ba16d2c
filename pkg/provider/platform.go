package provider

// These are the kinds of isolation between a guest and its host.
const (
	// IsolationVM is a virtual machine with hardware virtualization.
	IsolationVM = "vm"
	// IsolationEmulated is a virtual machine without hardware virtualization.
	IsolationEmulated = "emulated"
	// IsolationContainer is a container that shares the host's kernel.
	IsolationContainer = "container"
	// IsolationProcess is a sandboxed process that also shares the host's network.
	IsolationProcess = "process"
)

// Platform describes what a guest runs on. An empty field is unknown.
type Platform struct {
	// Architecture is the guest's processor architecture in Go's spelling, such as amd64 or arm64.
	Architecture string
	// Isolation is one of the constants above.
	Isolation string
}

// PlatformReporter is a Provider that knows what its guests run on. Implementing it is optional. A
// contract that requires an architecture or a virtual machine goes only to a host that reports it.
type PlatformReporter interface {
	// Platform returns the platform of new guests with the given image source. The controller calls it
	// every few seconds, so it must not wait for the network.
	Platform(image string) Platform
}
