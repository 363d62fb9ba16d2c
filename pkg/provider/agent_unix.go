//go:build unix

package provider

import (
	"socialweb.computer/infra-apiserver/internal/guest"
)

// AgentState is what the guest agent, infra-guest, has reported in its state directory.
type AgentState struct {
	// HostKey is the guest's public host key in authorized_keys format. It is empty until the agent starts.
	HostKey string
	// PoweredOff is true if the guest has powered itself off.
	PoweredOff bool
	// ExitCode is the exit code of the user data. It is nil if the guest has not powered itself off
	// or has reported no exit code.
	ExitCode *int32
}

// ReadAgentState reads a guest's state directory. The guest controls that directory, so the function
// does not follow symbolic links, limits what it reads, and treats invalid files as absent.
func ReadAgentState(dir string) (s AgentState) {
	s.HostKey, _ = guest.HostKey(dir)
	if end, err := guest.ReadEnd(dir); err == nil {
		if s.PoweredOff = true; end.ExitCode != nil {
			s.ExitCode = new(int32(*end.ExitCode))
		}
	}
	return s
}
