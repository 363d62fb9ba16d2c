//go:build linux

package runner

import (
	"bytes"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// This file tells the plugin which changes of the user's mounts a revision applies, and which it does not.

// addMountChanges completes a plan, given the state of each upload.
func (r *Runner) addMountChanges(plan *project.Plan, old, v *revision, q *project.Request, states map[string]uploadState) {
	for _, u := range v.uploads {
		switch {
		case u.version > 0 || u.digest == noUpload || u.isIn(q.Replacements):
		case states[u.key] == uploadOutdated:
			plan.Deletions = append(plan.Deletions, r.deletedFiles(old, v, u)...)
		case r.keeps(u):
			plan.Unapplied = append(plan.Unapplied, r.unappliedChanges(old, v, u)...)
		}
	}
	if q.Kind == project.Rollback {
		plan.Unapplied, plan.Stranded = nil, nil
	}
	for _, d := range plan.Deletions {
		plan.Details = append(plan.Details, d.Describe())
	}
}

// lackingFiles lists the entries of an upload that a revision has no file for, and that a function selects.
func lackingFiles(v *revision, u upload, earlier []entry, selected func(entry) bool) project.Deletion {
	var names []string
	for _, e := range earlier {
		next, absent := os.Lstat(v.file("files/" + e.path))
		if e.IsDir() || absent == nil && !next.IsDir() || !selected(e) {
			continue
		}
		name, _ := filepath.Rel(u.path, e.path) // The entry is in the upload.
		names = append(names, name)
	}
	return project.NewDeletion(u.path, names)
}

// deletedFiles returns what an outdated upload loses, if anything. A checkout can lack files that Git ignores.
func (f files) deletedFiles(old, v *revision, u upload) []project.Deletion {
	present, _ := entries(f.Path(project.Root), v, u) // inspectUpload has read them.
	d := lackingFiles(v, u, present, func(e entry) bool { return !old.isMountPoint(e) })
	if d.Count == 0 {
		return nil
	}
	return []project.Deletion{d}
}

// keeps reports whether the guest has other files in a mount than a revision brings. After a switch, that means that the mount is data.
func (r *Runner) keeps(u upload) bool {
	if u.version > 0 {
		record, _ := r.store().Record(u.key) // requireData reports the error.
		return record.Version < u.version
	}
	return u.digest != noUpload && r.uploadRecord(u).digest != u.digest
}

// unappliedChanges returns how the user has changed a small mount that the guest keeps, if at all. Modes and owners do not count,
// because they differ between checkouts. A copy without files is a placeholder.
func (f files) unappliedChanges(old, v *revision, u upload) []project.Unapplied {
	wanted, _ := fingerprint(v.file("files"), v, u, nil) // The revision has just been unpacked.
	if old.id == "" || wanted == project.Digest(nil) || wanted == f.uploadRecord(u).fingerprint {
		return nil
	}
	earlier, _ := entries(old.file("files"), v, u) // The active revision may have no copy.
	changes := project.Unapplied{Deletion: lackingFiles(v, u, earlier, func(e entry) bool { return statedir.Exists(f.Path(project.Root, e.path)) })}
	incoming, _ := entries(v.file("files"), v, u) // fingerprint has read them.
	missed := statedir.Text(f.missedFile(u.key))
	for _, e := range incoming {
		own, name := v.file("files/"+e.path), project.MountName(e.path)
		if !e.IsDir() && (name == missed || !e.hasCopy(own, old.file("files/"+e.path))) && !e.hasCopy(own, f.Path(project.Root, e.path)) {
			changes.Edited = name
			break
		}
	}
	if changes.Edited == "" && changes.Count == 0 {
		return nil
	}
	return []project.Unapplied{changes}
}

// missedFile names an edit that the active revision has brought to a small mount, but that came too late, because the guest had
// written there since the plan. A repeated deploy must not take it for applied.
func (f files) missedFile(key string) string { return f.State("mounts", key+".missed") }

// noteMissedEdits updates each missedFile in a switch that a user has asked for.
func (r *Runner) noteMissedEdits(old, v *revision) error {
	for _, u := range v.uploads {
		var changes []project.Unapplied
		if u.version == 0 && r.keeps(u) {
			changes = r.unappliedChanges(old, v, u)
		}
		var err error
		if len(changes) > 0 && changes[0].Edited != "" {
			err = r.Write(r.missedFile(u.key), []byte(changes[0].Edited))
		} else if statedir.Exists(r.missedFile(u.key)) {
			err = r.Remove(r.missedFile(u.key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasCopy reports whether another path has the same content or the same link as an entry, which is at the path own.
func (e entry) hasCopy(own, other string) bool {
	info, err := os.Lstat(other)
	if err != nil || info.Mode().Type() != e.Mode().Type() || info.Size() != e.Size() {
		return false
	}
	read := func(name string) []byte {
		if target, err := os.Readlink(name); err == nil {
			return []byte(target)
		}
		content, _ := os.ReadFile(name) // A file that has vanished differs.
		return content
	}
	return bytes.Equal(read(own), read(other))
}

// audit implements project.Audit.
func (r *Runner) audit() project.Result {
	a, _ := r.status() // The update has reported the errors.
	result := project.Result{Replaced: r.store().Replaced(), Substitution: a.Substitution}
	if v, err := r.linked(active); err == nil {
		for _, u := range v.uploads {
			if r.keeps(u) {
				result.Kept = append(result.Kept, u.path)
			}
			if statedir.Exists(r.missedFile(u.key)) && r.keeps(u) && len(r.unappliedChanges(v, v, u)) > 0 {
				result.Missed = append(result.Missed, u.path)
			}
		}
	}
	return result
}
