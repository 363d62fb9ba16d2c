//go:build linux

package transfer

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// fileAction is what a transfer does with an entry of its target.
type fileAction int

// A sealed transfer stores these values.
const (
	keepFile fileAction = iota
	// adjustFile changes only the mode, the owner, the attributes and the time.
	adjustFile
	createFile
	deleteFile
)

// spooledContent is the content of a file that has arrived, and is not in place yet.
type spooledContent struct {
	size   int64
	digest string
	// current is true if this session has received it.
	current bool
}

// plan turns the files of an index into those of a list.
type plan struct {
	project.Difference
	// entries has the list, followed by what only the index has.
	entries []copiedFile
	// listed is the length of the list.
	listed int
}

// newPlan compares a list that has passed filetree.Check with an index and the spool. It does no I/O.
func newPlan(t *project.Target, index []copiedFile, listed []filetree.File, spool map[string]spooledContent, deletes bool) *plan {
	p := &plan{entries: make([]copiedFile, len(listed)), listed: len(listed)}
	for i := range listed {
		p.entries[i].File = listed[i]
	}
	before, after := byPath(index), byPath(p.entries)
	sources := directoriesByPath(listed)
	unlisted := p.planUnlisted(t, index, after, deletes)
	partial := p.Lacking.Count > 0 && !deletes
	for i := range p.entries {
		e := &p.entries[i]
		old := before[e.Path]
		if old != nil && losesFile(old, e) && !deletes {
			*e = *old
			continue
		}
		if old != nil && old.Mode.Type() != e.Mode.Type() {
			old = nil
		}
		switch {
		case e.HasContent():
			p.planContent(i, old, spool)
		case e.HardLink != "":
			first := after[e.HardLink]
			e.Size, e.Digest = first.Size, first.Digest
			if old == nil || old.Digest != e.Digest || first.Action == createFile {
				e.Action = createFile
			}
		case old == nil || old.Link != e.Link:
			e.Action = createFile
		}
		if old != nil {
			p.planAccess(e, old, partial)
		} else if parent := after[path.Dir(e.Path)]; parent != e {
			e.inheritOwner(parent, sources[parent.Path])
		}
		if e.Action != keepFile {
			p.Changed++
		}
	}
	p.entries = append(p.entries, unlisted...)
	return p
}

func (p *plan) planUnlisted(t *project.Target, index []copiedFile, listed map[string]*copiedFile, deletes bool) (unlisted []copiedFile) {
	var lacking []string
	var lackingBytes, listedBytes int64
	for _, e := range listed {
		listedBytes += e.Size
	}
	for i := range index {
		e := index[i]
		if listed[e.Path] == nil && t.IsInRepository(e.Path) { // It must go even if the mount keeps its other files.
			e.Action = deleteFile
			p.Changed++
		} else if losesFile(&e, listed[e.Path]) {
			lacking, lackingBytes = append(lacking, e.Path), lackingBytes+e.Size
		}
		if listed[e.Path] != nil {
			continue
		}
		if deletes {
			e.Action = deleteFile
		}
		unlisted = append(unlisted, e)
	}
	p.Lacking = project.NewDeletion(t.Path, lacking)
	p.Lacking.Shrinks = lackingBytes > 2*listedBytes
	return unlisted
}

// losesFile reports whether a list lacks a file of the guest. The listed entry can be nil. It can also be a directory, because
// Docker creates one for a mounted file that a checkout lacks.
func losesFile(old, listed *copiedFile) bool {
	return !old.Mode.IsDir() && (listed == nil || listed.Mode.IsDir())
}

func directoriesByPath(listed []filetree.File) map[string]*filetree.File {
	found := map[string]*filetree.File{}
	for i := range listed {
		if listed[i].Mode.IsDir() {
			found[listed[i].Path] = &listed[i]
		}
	}
	return found
}

// planContent decides where the content of an entry comes from. The earlier file can be nil.
func (p *plan) planContent(i int, old *copiedFile, spool map[string]spooledContent) {
	e := &p.entries[i]
	content, spooled := spool[project.ContentName(e.Path)]
	spooled = spooled && content.size == e.Size
	present := old != nil && old.Size == e.Size
	// A list can have only the start of a digest. Its sender then checks the digest of the whole tree.
	matches := func(digest string) bool { return e.Digest != "" && strings.HasPrefix(digest, e.Digest) }
	switch {
	case spooled && (content.current || matches(content.digest)):
		e.Action, e.Digest = createFile, content.digest
	case present && (matches(old.Digest) || e.Digest == "" && old.LooksLike(&e.File)):
		e.Digest = old.Digest
	default:
		e.Action = createFile
		p.Missing.Add(i)
		if e.Digest == "" && (spooled || present) {
			p.Unsure.Add(i)
		}
	}
}

// planAccess compares the mode, the owner and the attributes. The guest keeps its owners, because another computer has other users. A partial copy,
// such as a fresh checkout, does not change the modes of directories either, and a copy without attributes removes none.
func (p *plan) planAccess(e, old *copiedFile, partial bool) {
	unfinished := old.Action == adjustFile
	if !unfinished {
		isNew := e.HasContent() && !old.LooksLike(&e.File)
		p.OtherOwners = p.OtherOwners || isNew && (e.UID != old.UID || e.GID != old.GID)
		e.UID, e.GID = old.UID, old.GID
	}
	if !unfinished && partial && e.Mode.IsDir() {
		e.Mode = old.Mode
	}
	if len(e.Attributes) == 0 && e.Mode == old.Mode {
		e.Attributes = old.Attributes
	}
	if e.Action == keepFile && (unfinished || e.Mode != old.Mode || !slices.Equal(e.Attributes, old.Attributes)) {
		e.Action = adjustFile
	}
}

// inheritOwner gives a new entry the owner that its directory has in the guest, if both have the same owner in the source.
func (e *copiedFile) inheritOwner(parent *copiedFile, source *filetree.File) {
	if e.UID == source.UID && e.GID == source.GID {
		e.UID, e.GID = parent.UID, parent.GID
	}
}

// digest identifies the listed files, none of which may be missing.
func (p *plan) digest() string {
	files := make([]*filetree.File, p.listed)
	for i := range files {
		files[i] = &p.entries[i].File
	}
	return filetree.TreeDigest(files)
}

// check refuses a plan that replaces a directory whose contents must stay.
func (p *plan) check(t *project.Target) error {
	entries := byPath(p.entries)
	for _, nested := range t.Nested {
		for dir := nested; dir != filetree.Top; {
			dir = path.Dir(dir)
			if e := entries[dir]; e != nil && !e.Mode.IsDir() {
				return fmt.Errorf("%q in %s is no directory, but another mount is below it: mount the real path of %q", dir, t.Describe(), nested)
			}
		}
	}
	for i := range p.entries {
		e := &p.entries[i]
		parent := entries[path.Dir(e.Path)]
		if e.Action != deleteFile && parent != nil && parent != e && !parent.Mode.IsDir() {
			return fmt.Errorf("%q in %s is a directory in only one of the two copies, so its contents cannot be kept: to confirm their deletion, "+
				"deploy at a terminal without --yes", parent.Path, t.Describe())
		}
	}
	return nil
}
