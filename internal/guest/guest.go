// Package guest defines the messages between a guest and its clients: the configuration that a
// requester sends, and the resulting status.
//
// The agent, infra-guest, turns any Linux system into a guest. The subpackages implement the agent,
// except for package client, which is the requester's side.
package guest

import "time"

// Path is the PATH of everything that the agent starts.
const Path = BinDir + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// ShutdownTimeout is how long the programs of a guest that ends may take to save their data and exit.
const ShutdownTimeout = 30 * time.Second

// PublicOriginator is the originator of a forwarded connection (RFC 4254, section 7.2) whose client can be anyone.
// The agent connects from an address that services do not trust as local.
const PublicOriginator = "public"

// Phase is the progress of a guest's user data.
type Phase string

// These are the phases of user data.
const (
	// Unconfigured means that the guest has not received a configuration yet.
	Unconfigured Phase = "Unconfigured"
	// Running means that the user data is being applied.
	Running Phase = "Running"
	// Done means that the user data succeeded, or that the configuration has no user data.
	Done Phase = "Done"
	// Failed means that a command failed or that the user data is invalid. Status.Message gives the
	// reason.
	Failed Phase = "Failed"
)

// Configuration contains the settings that a requester sends to a guest. The guest applies each
// InstanceID only once.
type Configuration struct {
	InstanceID string `json:"instanceId"`
	Hostname   string `json:"hostname,omitempty"`
	// UserData has one of cloud-init's formats: a script, #cloud-config, or a MIME archive of both.
	// Gzipped data must be base64-encoded, because the field is a JSON string.
	UserData string `json:"userData,omitempty"`
	// SSHAuthorizedKeys are authorized_keys lines for root.
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// KeysApprovedAt is set by an update; see [Keys].
	KeysApprovedAt time.Time `json:"keysApprovedAt,omitzero"`
	// Secrets maps file names in SecretsDir to their contents.
	Secrets map[string][]byte `json:"secrets,omitempty"`
}

// Status is the result of applying a Configuration.
type Status struct {
	InstanceID string `json:"instanceId,omitempty"`
	Phase      Phase  `json:"phase"`
	// ExitCode is 0, or the exit code of the first command that failed. It is nil if the user data
	// is still running, empty or invalid.
	ExitCode *int `json:"exitCode,omitempty"`
	// Message explains why the phase is Failed.
	Message string `json:"message,omitempty"`
	// Unsupported lists the parts of the user data that were ignored.
	Unsupported []string   `json:"unsupported,omitempty"`
	StartedAt   *time.Time `json:"startedAt,omitempty"`
	FinishedAt  *time.Time `json:"finishedAt,omitempty"`
}

// Finished reports whether the phase is final.
func (s *Status) Finished() bool { return s.Phase == Done || s.Phase == Failed }

// End is the termination status of a guest that has powered itself off.
type End struct {
	Reason   string `json:"reason"`
	ExitCode *int   `json:"exitCode,omitempty"`
}

// ReasonPowerOff means that a user or the user data powered the guest off from inside.
const ReasonPowerOff = "poweroff"

// These are the names of files in the state directory, and paths inside a guest.
const (
	HostKeyFile = "ssh_host_ed25519_key" // the public key has the suffix .pub
	EndFile     = "end.json"
	SecretsDir  = "/run/secrets/infra"
	RunDir      = "/run/infra-guest"
	BinDir      = RunDir + "/bin" // contains the agent, and the commands that are links to it
)

// MemoryDir is below /dev, which is the only file system that every kind of guest keeps in memory. Its files
// therefore disappear when the guest restarts, and they can be written when the disk is full.
const MemoryDir = "/dev/.infra-guest"

// FreezeRecord is the file that exists in a guest while a backup has paused or fenced its processes.
const FreezeRecord = MemoryDir + "/stopped"
