package project

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A transfer brings files that the Secret does not carry. The guest keeps them apart until it switches to their revision.
// Each operation names a Target. Offer, Send and Seal are followed by Data, which is compressed with Zstandard.
const (
	// Survey returns the Holding. It changes nothing.
	Survey Operation = "Survey"
	// Begin is like Survey, but ends the transfers of other sessions. With Restart, it discards what they have sent.
	Begin Operation = "Begin"
	// Offer returns the Difference from a list of filetree.File. It follows Survey or Begin.
	Offer Operation = "Offer"
	// Send stores contents, which need Room bytes. They are a tar archive whose entries have the names of ContentName.
	Send Operation = "Send"
	// Seal is like Offer, but fails if any content is missing. The switch to SecretID then puts the files in place.
	// For a context, no list follows, and the offered files take effect at once.
	Seal Operation = "Seal"
	// Data has no answer. Its line is followed by Size bytes, and an empty one ends the upload.
	Data Operation = "Data"
)

// TransfersFile is the file of a project's archive that contains Transfers. It is absent if they are empty.
const TransfersFile = "transfers.json"

// MaxOwner is the highest user or group that every guest can represent.
const MaxOwner = 65535

// Transfers describes the data of a revision that its archive lacks.
type Transfers struct {
	// Targets must have their files before any service starts.
	Targets []Target `json:"targets,omitempty"`
	// Placeholders describes the mounts that the user has skipped.
	Placeholders []Placeholder `json:"placeholders,omitempty"`
}

// Placeholder is the top of a skipped mount.
type Placeholder struct {
	// Path is below Root.
	Path string      `json:"path"`
	Mode fs.FileMode `json:"mode"`
	UID  int         `json:"uid"`
	GID  int         `json:"gid"`
}

// Target is a large mount, a volume or an absolute mount that receives an import, or the context of a build.
type Target struct {
	// Path is that of a mount below Root. Nested has the other mounts in it, relative to it.
	Path   string   `json:"path,omitempty"`
	Nested []string `json:"nested,omitempty"`
	// Repositories has the paths in a mount at which the project's checkout can have its own .git, with the history and the tokens of a CI job.
	Repositories []string `json:"repositories,omitempty"`
	// MinSize is how many bytes the mount had at least when it became a target.
	MinSize int64 `json:"minSize,omitempty"`
	// Volume is the name of a volume in Docker, and VolumeKey is its name in the Compose file.
	Volume    string `json:"volume,omitempty"`
	VolumeKey string `json:"volumeKey,omitempty"`
	// Dir is the path of an absolute mount in the guest.
	Dir string `json:"dir,omitempty"`
	// Context is the key of a Context. Such a target is not data, and no revision lists it.
	Context string `json:"context,omitempty"`
	// Version begins at 1, and increases when a deploy finds changes, so that those give a new revision.
	// It is not a hash of the files, because every checkout would then have to contain and read them. The guest's index
	// has the digest and the times of each file instead, so an unchanged deploy reads no content on either side.
	Version int `json:"version"`
}

// IsImport reports whether only --import fills a target.
func (t *Target) IsImport() bool { return t.Volume != "" || t.Dir != "" }

// Key identifies a target in the guest's state.
func (t *Target) Key() string {
	switch {
	case t.Volume != "":
		return Digest([]byte("volume " + t.Volume))[:16]
	case t.Dir != "":
		return Digest([]byte("directory " + t.Dir))[:16]
	case t.Context != "":
		return Digest([]byte("context " + t.Context))[:16]
	}
	return Digest([]byte(t.Path))[:16]
}

// IsNested reports whether a path in the target belongs to another mount.
func (t *Target) IsNested(name string) bool {
	return slices.ContainsFunc(t.Nested, func(nested string) bool { return Within(name, nested) })
}

// IsInRepository reports whether a path in the target belongs to one of Repositories.
func (t *Target) IsInRepository(name string) bool {
	return slices.ContainsFunc(t.Repositories, func(dir string) bool { return Within(name, dir) })
}

// Omits reports whether a deploy leaves out a path in the target. The Finder of macOS changes .DS_Store whenever it shows a directory.
func (t *Target) Omits(name string) bool {
	return t.IsNested(name) || t.IsInRepository(name) || path.Base(name) == ".DS_Store"
}

// Describe names the target in a message.
func (t *Target) Describe() string {
	switch {
	case t.Volume != "":
		return "the volume " + t.VolumeKey
	case t.Context != "":
		return "the build's context"
	}
	return t.Name()
}

// Name returns how a flag names the target.
func (t *Target) Name() string { return cmp.Or(t.VolumeKey, t.Dir, MountName(t.Path)) }

// GuestPath returns the directory or the file that has the target's data.
func (t *Target) GuestPath() string {
	if t.Volume != "" {
		return path.Join(Volumes, t.Volume, "_data")
	}
	return cmp.Or(t.Dir, path.Join(Root, t.Path))
}

// MountName returns how a Compose file on any computer names a path below Root.
func MountName(below string) string {
	first, rest, _ := strings.Cut(below, "/")
	prefix := first + "/"
	levels, err := strconv.ParseUint(strings.TrimPrefix(first, "parent-"), 10, 8)
	switch {
	case first == "project":
		prefix = "./"
	case first == "home":
		prefix = "~/"
	case err == nil:
		prefix = strings.Repeat("../", int(levels))
	}
	return prefix + rest
}

// ContentName returns the name under which the content of a path is sent.
func ContentName(name string) string { return Digest([]byte(name))[:32] }

// Holding describes what the guest has in a target.
type Holding struct {
	// State is a result of TargetState.Coarse.
	State TargetState `json:"state"`
	// Version and Digest are those of the last finished transfer, if there was one. A record of 7029ff5b has no Digest.
	Version int    `json:"version,omitempty"`
	Digest  string `json:"digest,omitempty"`
	// Unfinished is true if the target has a part of a later one.
	Unfinished bool `json:"unfinished,omitempty"`
	// Changed is a path that has changed in a mount that is data, if the guest knows one.
	Changed string `json:"changed,omitempty"`
	// Contents is set for an import, and if the request has Replace.
	Contents Contents `json:"contents,omitzero"`
}

// Contents summarizes the files of a target.
type Contents struct {
	Files      int       `json:"files"`
	Bytes      int64     `json:"bytes"`
	ModifiedAt time.Time `json:"modifiedAt"`
	// OutwardLink is a symbolic link in a mount that leads out of it, or "".
	OutwardLink string `json:"outwardLink,omitempty"`
}

// Difference compares a list of files with a target.
type Difference struct {
	// Missing has the files whose content the guest needs. If the list had their digests, it might not need those in Unsure.
	Missing Selection `json:"missing,omitempty"`
	Unsure  Selection `json:"unsure,omitempty"`
	// Changed counts the listed entries that differ.
	Changed int `json:"changed,omitempty"`
	// Lacking has the files that only the guest has.
	Lacking Deletion `json:"lacking,omitzero"`
	// OtherOwners is true if a file that the guest has not compared before has another owner there. The guest keeps its own.
	OtherOwners bool `json:"otherOwners,omitempty"`
}

// Selection has one bit for each position in a list.
type Selection []byte

// Add selects a position.
func (s *Selection) Add(i int) {
	for len(*s) <= i/8 {
		*s = append(*s, 0)
	}
	(*s)[i/8] |= 1 << (i % 8)
}

// Has reports whether a position is selected.
func (s *Selection) Has(i int) bool { return i/8 < len(*s) && (*s)[i/8]&(1<<(i%8)) != 0 }

// Examples quotes the first names of a list, and counts the others.
func Examples[Name string | []byte](names []Name, count int) string {
	const maxNamed = 5
	var parts []string
	for _, name := range names[:min(len(names), maxNamed)] {
		parts = append(parts, fmt.Sprintf("%.120q", name))
	}
	if count > len(parts) {
		parts = append(parts, fmt.Sprintf("and %d more", count-len(parts)))
	}
	return strings.Join(parts, ", ")
}
