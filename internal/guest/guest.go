// Package guest defines the messages between a guest and its clients: the configuration that a
// requester sends, and the resulting status.
//
// The agent, infra-guest, turns any Linux system into a guest. The subpackages implement the agent,
// except for package client, which is the requester's side.
package guest

import "time"

// Path is the PATH of everything that the agent starts.
const Path = BinDir + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Phase is how far the user data of a guest is.
type Phase string

// The phases.
const (
	// Unconfigured: nobody has said yet what the guest shall be.
	Unconfigured Phase = "Unconfigured"
	// Running: the user data is being applied.
	Running Phase = "Running"
	// Done: all of it succeeded, or there was none.
	Done Phase = "Done"
	// Failed: a command failed, or it couldn't be used. Status.Message says which.
	Failed Phase = "Failed"
)

// Configuration is what a requester makes of a guest. Each InstanceID is applied once.
type Configuration struct {
	InstanceID string `json:"instanceId"`
	Hostname   string `json:"hostname,omitempty"`
	// UserData is as for cloud-init: a script, #cloud-config, or parts of both as MIME;
	// gzipped only in base64, for it is text here.
	UserData string `json:"userData,omitempty"`
	// SSHAuthorizedKeys are lines as in authorized_keys, for root.
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// Secrets become files of these names in SecretsDir.
	Secrets map[string][]byte `json:"secrets,omitempty"`
}

// Status is what became of a Configuration.
type Status struct {
	InstanceID string `json:"instanceId,omitempty"`
	Phase      Phase  `json:"phase"`
	// ExitCode is 0, or that of the first command that failed. It is absent while the user
	// data runs, where there was none, and where it couldn't be used.
	ExitCode *int `json:"exitCode,omitempty"`
	// Message says in words why the phase is Failed.
	Message string `json:"message,omitempty"`
	// Unsupported names what of the user data was left out.
	Unsupported []string   `json:"unsupported,omitempty"`
	StartedAt   *time.Time `json:"startedAt,omitempty"`
	FinishedAt  *time.Time `json:"finishedAt,omitempty"`
}

// Finished is whether nothing more comes of the configuration.
func (s *Status) Finished() bool { return s.Phase == Done || s.Phase == Failed }

// End is what a guest leaves behind that powered itself off.
type End struct {
	Reason   string `json:"reason"`
	ExitCode *int   `json:"exitCode,omitempty"`
}

// ReasonPowerOff: somebody in the guest, or its user data, ended it.
const ReasonPowerOff = "poweroff"

// Names of files, in the state directory and in a guest.
const (
	HostKeyFile = "ssh_host_ed25519_key" // its public half: the same with .pub
	EndFile     = "end.json"
	SecretsDir  = "/run/secrets/infra"
	RunDir      = "/run/infra-guest"
	BinDir      = RunDir + "/bin" // contains the agent, and the commands that are links to it
)
