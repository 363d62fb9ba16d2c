package guest

import "strings"

// These are the capabilities that `infra-guest data --capabilities` prints. An agent that does not know
// that flag has none of them.
const (
	CapabilityPrepare = "prepare"
	CapabilityExclude = "exclude"
	CapabilityPorts   = "ports"
	CapabilityUpdate  = "update"
	// CapabilityShutdown is the option Shutdown of a backup.
	CapabilityShutdown = "shutdown"
	// CapabilityDotKeys means that the agent accepts keys of a Secret that start with a dot.
	CapabilityDotKeys = "dot-keys"
	// CapabilityPrepareSecrets means that the script of data.prepare can receive the Secret.
	CapabilityPrepareSecrets = "prepare-secrets"
	// CapabilityRestart means that the option Shutdown also works without a fence, and that a guest which must
	// continue afterwards restarts.
	CapabilityRestart = "restart"
)

// Capabilities returns the capabilities of this release.
func Capabilities() []string {
	return []string{
		CapabilityPrepare, CapabilityExclude, CapabilityPorts, CapabilityUpdate, CapabilityShutdown, CapabilityDotKeys, CapabilityPrepareSecrets,
		CapabilityRestart,
	}
}

// SecretsVariable is the environment variable that names the directory with the Secret for data.prepare.
const SecretsVariable = "INFRA_SECRETS"

// WantsSecrets reports whether a script of data.prepare receives the contract's Secret.
func WantsSecrets(script string) bool { return strings.Contains(script, SecretsVariable) }

// PreparationState is the progress of the script that runs before a guest receives its data.
type PreparationState string

// These are the states of a preparation.
const (
	// Preparing means that the script, or something that it has started, still runs.
	Preparing PreparationState = "Preparing"
	// Prepared means that the script has succeeded, and that everything it started has stopped.
	Prepared PreparationState = "Prepared"
	// PrepareFailed means that the script has failed. It does not run again in this guest.
	PrepareFailed PreparationState = "Failed"
)

// Preparation is the status of the script in data.prepare.
type Preparation struct {
	State PreparationState `json:"state"`
	// Message explains why the state is PrepareFailed.
	Message string `json:"message,omitempty"`
}

const (
	// PrepareDir contains the state of a guest's preparation.
	PrepareDir = "/var/lib/infra-guest/state/prepare"
	// PrepareProgram is a link to the infra-guest that runs the script. Its log command includes the
	// script's output, even if the guest's own agent is from an earlier release.
	PrepareProgram = PrepareDir + "/infra-guest"
)

// Ports lists listening TCP ports in ascending order. It omits the agent's ports and the kernel's
// ephemeral range.
type Ports struct {
	// Own are the ports of the guest's processes.
	Own []int32 `json:"own,omitempty"`
	// Foreign are the ports of other processes that share the guest's network, as on a local guest's host.
	Foreign []int32 `json:"foreign,omitempty"`
}

// These constants limit the lengths of the lists in Ports.
const (
	MaxOwnPorts     = 64
	MaxForeignPorts = 4096
)
