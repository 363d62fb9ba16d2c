package repository

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// Kind is the reason for a backup.
type Kind string

// The values equal those of the API.
const (
	Scheduled Kind = "Scheduled"
	Manual    Kind = "Manual"
	Final     Kind = "Final"
	Claim     Kind = "Claim"
)

// maxAppliedFrom is the number of values of data.from that a snapshot remembers.
const maxAppliedFrom = 32

// A snapshot keeps the first 64 labels of a Secret. The size limit in bytes applies to the Secret's type and to each
// label, and every valid label is shorter.
const maxSecretLabels, maxSecretTagSize = 64, 400

// Snapshot is one backup. The fields after Paths are stored as restic's tags.
type Snapshot struct {
	ID    format.ID
	Time  time.Time
	Tree  format.ID
	Paths []string
	// Size is the total size of the files in bytes. It can be 0 if restic wrote the snapshot.
	Size int64
	// Generation increases with each guest that claims the repository. It is 0 for a copy and if restic wrote the snapshot.
	Generation int64
	// AuthorizedKey identifies the guest that owns the generation.
	AuthorizedKey string
	// Kind is empty if restic wrote the snapshot.
	Kind Kind
	// Inconsistent means that files changed while they were read.
	Inconsistent bool
	// OutsideLinks lists symbolic links to data that the snapshot lacks. It is empty if an earlier release wrote the snapshot.
	OutsideLinks []string
	// AppliedFrom lists the last 32 values of data.from that have been applied, with the oldest first.
	AppliedFrom []string
	// CopyOf is the ID that the snapshot has in the repository from which it was copied.
	CopyOf format.ID
	// Sequence orders the snapshots of a generation, independently of any clock.
	Sequence int64
	// Award is the at-uri of the guest's award. It is empty if an earlier release wrote the snapshot.
	Award string
	// Architecture is that of the guest that had the files, such as amd64. It is empty if it is unknown.
	Architecture string
	// Secret identifies the version of the Secret that the guest had, or is zero. See [Writer.SaveSecret].
	Secret format.ID
	// SecretType and SecretLabels describe that Secret. They are empty if an earlier release wrote the snapshot.
	SecretType   string
	SecretLabels map[string]string
	// Manifest is the JSON of the guest's Infra, which Commit stores beside the tags. It can be large, so it
	// is empty in every snapshot that a method returns. See [Repository.Manifest].
	Manifest    string
	hasManifest bool
}

// Snapshots is a list with the newest snapshot first. A higher generation is always newer. The elements share their slices and maps
// with the repository's cache, so the caller must not modify those.
type Snapshots []Snapshot

// compareOwners orders generations. If two guests claim one generation at the same time, their keys decide which owns it.
func compareOwners(a, b *Snapshot) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), strings.Compare(a.AuthorizedKey, b.AuthorizedKey))
}

func (l Snapshots) sort() {
	slices.SortFunc(l, func(a, b Snapshot) int {
		return -cmp.Or(compareOwners(&a, &b), cmp.Compare(a.Sequence, b.Sequence), a.Time.Compare(b.Time), a.ID.Compare(b.ID))
	})
}

// Newest returns the newest snapshot of the highest generation, or nil if the list is empty.
func (l Snapshots) Newest() *Snapshot {
	if len(l) == 0 {
		return nil
	}
	return &l[0]
}

// Generation returns the highest generation, or 0 if no guest has claimed the repository.
func (l Snapshots) Generation() int64 {
	if len(l) == 0 {
		return 0
	}
	return l[0].Generation
}

// AppliedFrom returns the values of data.from that the repository remembers, with the oldest first.
func (l Snapshots) AppliedFrom() []string {
	if len(l) == 0 {
		return nil
	}
	return slices.Clone(l[0].AppliedFrom)
}

// Find returns the snapshot whose ID starts with prefix, or ErrSnapshotNotFound or ErrAmbiguousID.
func (l Snapshots) Find(prefix string) (Snapshot, error) {
	var found Snapshots
	for _, s := range l {
		if prefix != "" && strings.HasPrefix(s.ID.String(), strings.ToLower(prefix)) {
			found = append(found, s)
		}
	}
	switch len(found) {
	case 0:
		return Snapshot{}, fmt.Errorf("%w: %.64q", ErrSnapshotNotFound, prefix)
	case 1:
		return found[0], nil
	}
	return Snapshot{}, fmt.Errorf("%w: %.64q; use more digits", ErrAmbiguousID, prefix)
}

type storedSnapshot struct {
	Time     time.Time `json:"time"`
	Tree     format.ID `json:"tree"`
	Paths    []string  `json:"paths"`
	Hostname string    `json:"hostname"`
	Username string    `json:"username"`
	Tags     []string  `json:"tags"`
	// Restic ignores this field.
	Manifest string `json:"infra_manifest,omitempty"`
	// Restic writes a summary since version 0.17.
	Summary struct {
		Bytes int64 `json:"total_bytes_processed"`
	} `json:"summary,omitzero"`
}

// The prefix keeps the tags apart from those that users give to restic.
const (
	tagKind         = "infra.kind"
	tagGeneration   = "infra.generation"
	tagSequence     = "infra.sequence"
	tagSize         = "infra.size"
	tagKey          = "infra.authorizedKey"
	tagInconsistent = "infra.inconsistent"
	tagOutsideLink  = "infra.outsideLink"
	tagFrom         = "infra.from"
	tagAward        = "infra.award"
	tagArchitecture = "infra.architecture"
	tagCopyOf       = "infra.copyOf"
	tagSecret       = "infra.secret"
	tagSecretType   = "infra.secretType"
	tagSecretLabel  = "infra.secretLabel"
)

func (s Snapshot) encode() storedSnapshot {
	stored := storedSnapshot{Time: s.Time, Tree: s.Tree, Paths: s.Paths, Hostname: author, Username: author, Manifest: s.Manifest}
	tag := func(name string, value any) { stored.Tags = append(stored.Tags, fmt.Sprintf("%s=%v", name, value)) }
	tag(tagKind, s.Kind)
	tag(tagSequence, s.Sequence)
	tag(tagSize, s.Size)
	if s.Generation > 0 {
		tag(tagGeneration, s.Generation)
		tag(tagKey, s.AuthorizedKey)
	}
	if s.Award != "" {
		tag(tagAward, s.Award)
	}
	if s.Architecture != "" {
		tag(tagArchitecture, s.Architecture)
	}
	if s.Inconsistent {
		tag(tagInconsistent, true)
	}
	if !s.CopyOf.IsZero() {
		tag(tagCopyOf, s.CopyOf)
	}
	if !s.Secret.IsZero() {
		tag(tagSecret, s.Secret)
	}
	if s.SecretType != "" && len(s.SecretType) <= maxSecretTagSize {
		tag(tagSecretType, s.SecretType)
	}
	for i, key := range slices.Sorted(maps.Keys(s.SecretLabels)) {
		if label := key + "=" + s.SecretLabels[key]; i < maxSecretLabels && len(label) <= maxSecretTagSize {
			tag(tagSecretLabel, label)
		}
	}
	for _, link := range s.OutsideLinks {
		tag(tagOutsideLink, link)
	}
	for _, from := range s.AppliedFrom {
		tag(tagFrom, from)
	}
	return stored
}

// decode ignores unknown tags, and treats a malformed number as 0.
func (stored storedSnapshot) decode(id format.ID) Snapshot {
	s := Snapshot{ID: id, Time: stored.Time.UTC(), Tree: stored.Tree, Paths: stored.Paths, Size: max(0, stored.Summary.Bytes)}
	s.hasManifest = stored.Manifest != ""
	for _, tag := range stored.Tags {
		name, value, _ := strings.Cut(tag, "=")
		number, err := strconv.ParseInt(value, 10, 62)
		if err != nil || number < 0 {
			number = 0
		}
		switch name {
		case tagKind:
			s.Kind = Kind(value)
		case tagGeneration:
			s.Generation = number
		case tagSequence:
			s.Sequence = number
		case tagSize:
			s.Size = number
		case tagKey:
			s.AuthorizedKey = value
		case tagAward:
			s.Award = value
		case tagArchitecture:
			s.Architecture = value[:min(len(value), 32)]
		case tagInconsistent:
			s.Inconsistent = true
		case tagCopyOf:
			s.CopyOf, _ = format.ParseID(value)
		case tagSecret:
			s.Secret, _ = format.ParseID(value)
		case tagSecretType:
			s.SecretType = value
		case tagSecretLabel:
			if s.SecretLabels == nil {
				s.SecretLabels = map[string]string{}
			}
			key, label, _ := strings.Cut(value, "=")
			s.SecretLabels[key] = label
		case tagOutsideLink:
			s.OutsideLinks = append(s.OutsideLinks, value)
		case tagFrom:
			s.AppliedFrom = append(s.AppliedFrom, value)
		}
	}
	return s
}
