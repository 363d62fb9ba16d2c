package project

import (
	"maps"
	"time"
)

// To replace data, a session sends Cancel, transfers that have Replace, and Pause. A backup and Expect follow, and the switch then
// discards the data. Package transfer has the states of that operation.
const (
	// Cancel ends an earlier replacement that has not begun to discard, or waits for one that has. It then answers as Audit does.
	Cancel Operation = "Cancel"
	// Reuse precedes Send, and is followed by the same list as Offer. It copies the target's files that may be the listed ones
	// to the spool, which needs up to Room bytes.
	Reuse Operation = "Reuse"
	// Pause stops the services that use the Replacements of SecretID. They start again if the session ends before Expect, or if
	// the switch has not begun within a PauseLease of Pause, Renew or Expect.
	Pause Operation = "Pause"
	// Renew extends the session's pause.
	Renew Operation = "Renew"
	// Audit returns Replaced, Kept, Missed and Substitution. It changes nothing.
	Audit Operation = "Audit"
	// Conclude says that the user has seen the backups of Replaced.
	Conclude Operation = "Conclude"
)

// PauseLease is how long the services stay stopped for a plugin that is silent.
const PauseLease = 150 * time.Second

// Replacement names a target whose data the user replaces. A Target with the Version 0 is a small mount, which the Secret carries.
type Replacement struct {
	Target Target `json:"target"`
	// Digest identifies the new files.
	Digest string `json:"digest,omitempty"`
	// Empty is true if the target has no data to discard.
	Empty bool `json:"empty,omitempty"`
}

// Discarded returns the replacements whose targets have data.
func Discarded(all []Replacement) (list []Replacement) {
	for i := range all {
		if !all[i].Empty {
			list = append(list, all[i])
		}
	}
	return list
}

// Digests returns the digest of each replacement by the key of its target.
func Digests(all []Replacement) map[string]string {
	digests := map[string]string{}
	for i := range all {
		digests[all[i].Target.Key()] = all[i].Digest
	}
	return digests
}

// Replaced describes the last replacement of data, until a command has shown its backups. The zero value stands for none.
type Replaced struct {
	// Digests identifies the new files of all its targets, by their keys.
	Digests map[string]string `json:"digests,omitempty"`
	// Backups has the IDs of the backups with the discarded data, the oldest first. It includes those of the replacements that this
	// one has followed before they were concluded.
	Backups []string `json:"backups,omitempty"`
}

// IsZero reports whether there is no replacement.
func (r Replaced) IsZero() bool { return len(r.Digests)+len(r.Backups) == 0 }

// Is reports whether a list has exactly the targets and the files of the replacement.
func (r Replaced) Is(all []Replacement) bool {
	return len(all) > 0 && maps.Equal(r.Digests, Digests(all))
}
