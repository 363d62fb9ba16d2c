//go:build linux

package runner

import (
	"cmp"
	"fmt"
	"path"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// fileAction is what a transfer does with an entry of its target.
type fileAction int

// A sealed transfer stores these values.
const (
	keepFile fileAction = iota
	// adjustFile changes only the mode, the owner and the time.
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

// transferPlan turns the files of an index into those of a list.
type transferPlan struct {
	project.Difference
	// entries has the list, followed by what only the index has.
	entries []copiedFile
}

// planTransfer compares a list that has passed filetree.Check with an index and the spool. It does no I/O.
func planTransfer(index []copiedFile, listed []filetree.File, spool map[string]spooledContent, deletes bool) *transferPlan {
	p := &transferPlan{entries: make([]copiedFile, len(listed))}
	for i := range listed {
		p.entries[i].File = listed[i]
	}
	before, after := byPath(index), byPath(p.entries)
	unlisted := p.planUnlisted(index, after, deletes)
	partial := p.Unlisted > 0 && !deletes
	for i := range p.entries {
		e := &p.entries[i]
		old := before[e.Path]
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
			e.planAccess(old, partial)
		}
		if e.Action != keepFile {
			p.Changed++
		}
	}
	p.entries = append(p.entries, unlisted...)
	return p
}

func (p *transferPlan) planUnlisted(index []copiedFile, listed map[string]*copiedFile, deletes bool) (unlisted []copiedFile) {
	for i := range index {
		e := index[i]
		if listed[e.Path] != nil {
			continue
		}
		if deletes {
			e.Action = deleteFile
		}
		if !e.Mode.IsDir() {
			p.Unlisted++
			p.Example = cmp.Or(p.Example, e.Path)
		}
		unlisted = append(unlisted, e)
	}
	return unlisted
}

// planContent decides where the content of an entry comes from. The earlier file can be nil.
func (p *transferPlan) planContent(i int, old *copiedFile, spool map[string]spooledContent) {
	e := &p.entries[i]
	content, spooled := spool[project.ContentName(e.Path)]
	spooled = spooled && content.size == e.Size
	present := old != nil && old.Size == e.Size
	switch {
	case spooled && (content.current || content.digest == e.Digest):
		e.Action, e.Digest = createFile, content.digest
	case present && (old.LooksLike(&e.File) || old.Digest == e.Digest):
		e.Digest = old.Digest
	default:
		e.Action = createFile
		p.Missing.Add(i)
		if e.Digest == "" && (spooled || present) {
			p.Unsure.Add(i)
		}
	}
}

// planAccess compares the mode and the owner. A partial copy, such as a fresh checkout, must not take a directory from its service.
func (e *copiedFile) planAccess(old *copiedFile, partial bool) {
	unfinished := old.Action == adjustFile
	partial = partial && !unfinished
	if partial {
		e.UID, e.GID = old.UID, old.GID
	}
	if partial && e.Mode.IsDir() {
		e.Mode = old.Mode
	}
	if e.Action == keepFile && (unfinished || e.Mode != old.Mode || e.UID != old.UID || e.GID != old.GID) {
		e.Action = adjustFile
	}
}

// check refuses a plan that replaces a directory whose contents must stay.
func (p *transferPlan) check(t *project.Target) error {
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
			return fmt.Errorf("%q in %s is no longer a directory, so its contents cannot be kept: to confirm their deletion, "+
				"deploy at a terminal without --yes", parent.Path, t.Describe())
		}
	}
	return nil
}
