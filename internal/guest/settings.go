package guest

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Settings describes the parts of a guest that can change while it runs.
type Settings struct {
	// Revision changes with each update, fence and restart.
	Revision string `json:"revision,omitempty"`
	Keys     Keys   `json:"keys"`
	// SecretsDigest is the result of [DigestSecrets] for the guest's Secrets.
	SecretsDigest string `json:"secretsDigest"`
	// SecretHook is empty unless SecretHookPath has yet to succeed for the last change of the Secrets.
	SecretHook HookState `json:"secretHook,omitempty"`
	// Failures lists the connections of the guest's table that do not work.
	Failures []Failure `json:"failures,omitempty"`
}

// SecretHookPath is the program that runs after a guest's Secrets have changed, if it exists.
const SecretHookPath = "/etc/infra/secret-changed"

// HookState is the progress of a hook.
type HookState string

// These are the states of a hook that has not succeeded yet. A hook stays HookFailed while it is retried.
const (
	HookDue    HookState = "Due"
	HookFailed HookState = "Failed"
)

// Update replaces those settings that are not nil.
type Update struct {
	// Revision must equal the guest's, so that a delayed update cannot undo a later one. Unlike a counter or
	// a time, this also works for a requester that has lost its store.
	Revision string            `json:"revision"`
	Keys     *Keys             `json:"keys,omitempty"`
	Secrets  map[string][]byte `json:"secrets"`
	Table    *Table            `json:"table,omitempty"`
}

// Keys are the contract's SSH keys.
type Keys struct {
	// Lines are authorized_keys lines for root.
	Lines []string `json:"lines,omitempty"`
	// ApprovedAt is the time of the last approval that the guest has received. An earlier one cannot add a key again.
	ApprovedAt time.Time `json:"approvedAt,omitzero"`
}

// DigestSecrets returns a hash of Secrets. It allows guessing, so treat it as a secret.
func DigestSecrets(secrets map[string][]byte) string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		fmt.Fprintf(hash, "%q %x\n", name, secrets[name])
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// Table lists a guest's private connections.
type Table struct {
	Targets []Target `json:"targets,omitempty"`
	Grants  []Grant  `json:"grants,omitempty"`
	// Resume ends the suspension that a fence has caused.
	Resume bool `json:"resume,omitempty"`
}

// Target is a guest to which this guest's programs can connect.
type Target struct {
	// Name is the first label of the target's host name, which ends with [PeerDomain].
	Name  string    `json:"name"`
	Ports []Forward `json:"ports"`
	// Endpoint is the address of the target's agent. It is empty while no guest serves.
	Endpoint string   `json:"endpoint,omitempty"`
	HostKeys []string `json:"hostKeys,omitempty"`
}

// Forward connects a port of a target's host name to a loopback port of the target.
type Forward struct {
	Local  int32 `json:"local"`
	Remote int32 `json:"remote"`
}

// Grant lets the guest with a host key connect to a loopback port of this guest.
type Grant struct {
	HostKey string `json:"hostKey"`
	Port    int32  `json:"port"`
}

const (
	// PeerDomain is the suffix of the targets' host names.
	PeerDomain = ".internal"
	// PeerUser is the SSH user of other guests. No account can have a colon in its name.
	PeerUser = "infra:peer"
)

// Failure says why the connections to a target do not work.
type Failure struct {
	Target string       `json:"target"`
	Cause  FailureCause `json:"cause"`
	// Port is the local port, if the cause is BindFailed.
	Port int32 `json:"port,omitempty"`
}

// FailureCause is the kind of a Failure.
type FailureCause string

// These are the causes of a Failure.
const (
	BindFailed  FailureCause = "BindFailed"
	HostsFailed FailureCause = "HostsFailed"
	LoginFailed FailureCause = "LoginFailed"
)
