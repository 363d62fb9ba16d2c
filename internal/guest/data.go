package guest

import (
	"slices"
	"strings"
)

// RequiredCapabilities returns the words that `infra-guest data --capabilities` prints in every supported agent. The host
// supplies the agent, so it can be older or newer than the tenant's controller.
func RequiredCapabilities() []string {
	return []string{"prepare", "exclude", "ports", "update", "shutdown", "dot-keys", "prepare-secrets"}
}

// Capabilities returns the words that this release prints, and that the program for a guest's data must print. The word "reboot"
// means that a guest which must continue after a backup has ended its programs only reboots, and runs no user data.
func Capabilities() []string { return slices.Concat(RequiredCapabilities(), []string{"reboot"}) }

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
	// PrepareProgram is a link to the infra-guest that runs the script. That can be an uploaded program instead of
	// the guest's own agent.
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
