package wire

import (
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// Operation is what a Request asks for.
type Operation string

// These are the operations.
const (
	Backup     Operation = "backup"
	Restore    Operation = "restore"
	Fence      Operation = "fence"
	FenceState Operation = "fence-state"
	Unfence    Operation = "unfence"
	Kill       Operation = "kill"
)

// Request starts an operation.
type Request struct {
	Operation Operation `json:"operation"`
	// Paths are the declared paths of a backup or a restore. They are absolute and do not overlap.
	Paths []string `json:"paths,omitempty"`
	// Exclude lists the entries that a backup leaves out and a restore keeps, as absolute patterns for path.Match.
	Exclude []string `json:"exclude,omitempty"`
	// Root is the tree to restore.
	Root format.ID `json:"root,omitzero"`
	// Required lists the paths whose absence fails a backup.
	Required []string `json:"required,omitempty"`
	// MaxSize limits the total length of a backup's files, in bytes.
	MaxSize int64 `json:"maxSize,omitempty"`
	// MaxPause limits the pause of a backup. If it is zero, the guest does not pause.
	MaxPause time.Duration `json:"maxPause,omitempty"`
	// MaxSpool limits the bytes that a backup copies to the guest's disk, because the host has no more room. It is optional.
	MaxSpool *int64 `json:"maxSpool,omitempty"`
	// Fence makes a backup end the guest's programs, and fence the guest before the last scan.
	Fence bool `json:"fence,omitempty"`
	// Shutdown makes a backup end the guest's programs, even without Fence.
	Shutdown bool `json:"shutdown,omitempty"`
	// Repeat means that the preceding backup referred to blobs that the requester lacks. The guest
	// skips the hook, ignores its cache and offers every blob.
	Repeat bool `json:"repeat,omitempty"`
}

// Last reports whether the guest's programs end for this backup.
func (r *Request) Last() bool { return r.Fence || r.Shutdown }

// Result ends an operation that succeeded.
type Result struct {
	// Root is the tree that the guest backed up, or that it found after a restore.
	Root format.ID `json:"root,omitzero"`
	// Inconsistent explains why a backup does not show the files at one instant. It is usually empty.
	Inconsistent string `json:"inconsistent,omitempty"`
	// Pause is how long a backup stopped the guest's processes.
	Pause time.Duration `json:"pause,omitempty"`
	// FenceID identifies the guest's fence. It is empty if the guest is not fenced.
	FenceID string `json:"fenceID,omitempty"`
	// Warning describes what a backup or a restore left out.
	Warning string `json:"warning,omitempty"`
	// OutsideLinks lists symbolic links to data that a backup does not contain, as "LINK -> TARGET".
	OutsideLinks []string `json:"outsideLinks,omitempty"`
	// HasHook means that the guest has a hook for its backups.
	HasHook bool `json:"hasHook,omitempty"`
}

// Reason classifies an Error.
type Reason string

// These are the reasons. Other failures have no reason.
const (
	HookFailed  Reason = "HookFailed"
	PathMissing Reason = "PathMissing"
	TooLarge    Reason = "TooLarge"
	NoSpace     Reason = "NoSpace"
	Configured  Reason = "Configured"
	Mismatch    Reason = "Mismatch"
	Restarting  Reason = "Restarting"
)

// Error ends an operation that failed, and also ends the stream.
type Error struct {
	Reason  Reason `json:"reason,omitempty"`
	Message string `json:"message"`
	// Need and Have are sizes in bytes for the reason NoSpace, if the guest knows them. For TooLarge, they
	// are the total length of the files and Request.MaxSize, or zero if the data exceeds another limit.
	Need int64 `json:"need,omitempty"`
	Have int64 `json:"have,omitempty"`
}

func (e *Error) Error() string { return e.Message }

// Failf returns an Error with a formatted message.
func Failf(reason Reason, message string, args ...any) error {
	return &Error{Reason: reason, Message: fmt.Sprintf(message, args...)}
}

// Progress shows that the guest is working.
type Progress struct {
	// Work increases with each byte that the guest reads and with each entry that it visits.
	Work int64 `json:"work"`
	// Bytes is the part of Total that the guest has backed up or restored.
	Bytes int64 `json:"bytes"`
	Total int64 `json:"total"`
}

// Ref refers to a blob.
type Ref struct {
	Type format.BlobType
	ID   format.ID
}

// MaxRefs limits the references in one frame.
const MaxRefs = 256

const refSize = 1 + len(format.ID{})

// EncodeRefs returns the payload of an Offer or a Want.
func EncodeRefs(refs []Ref) []byte {
	payload := make([]byte, 0, len(refs)*refSize)
	for _, ref := range refs {
		payload = append(append(payload, byte(ref.Type)), ref.ID[:]...)
	}
	return payload
}

// Refs parses the payload of an Offer or a Want.
func (f Frame) Refs() ([]Ref, error) {
	if len(f.Payload) == 0 || len(f.Payload)%refSize != 0 || len(f.Payload) > MaxRefs*refSize {
		return nil, fmt.Errorf("%w: a list of blobs has %d bytes", ErrMalformed, len(f.Payload))
	}
	refs := make([]Ref, len(f.Payload)/refSize)
	for i := range refs {
		encoded := f.Payload[i*refSize:][:refSize]
		refs[i] = Ref{Type: format.BlobType(encoded[0]), ID: format.ID(encoded[1:])}
		if refs[i].Type != format.DataBlob && refs[i].Type != format.TreeBlob {
			return nil, fmt.Errorf("%w: a blob has the type %d", ErrMalformed, encoded[0])
		}
	}
	return refs, nil
}
