//go:build linux

package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

var errDataMissing = errors.New("no service starts without its data")

// knownTargets returns the targets of a revision, and its other mounts and volumes that a transfer has touched. Those have the
// Version 0. A released plugin or a rollback deploys a revision that does not list them.
func (f files) knownTargets(v *revision) []project.Target {
	var others []project.Target
	for _, u := range v.uploads {
		others = append(others, project.Target{Path: u.path})
	}
	for _, key := range slices.Sorted(maps.Keys(v.Volumes)) {
		others = append(others, project.Target{Volume: v.Volumes[key].Name, VolumeKey: key})
	}
	targets := slices.Clone(v.transfers.Targets)
	for _, t := range others {
		if v.targetVersion(t.Key()) == 0 && (exists(f.transferRecordFile(t.Key())) || exists(f.spool(t.Key()))) {
			targets = append(targets, t)
		}
	}
	return targets
}

// targetVersion returns 0 if a revision has no target with a key.
func (v *revision) targetVersion(key string) int {
	for _, t := range v.transfers.Targets {
		if t.Key() == key {
			return t.Version
		}
	}
	return 0
}

// dueTransfer returns the transfer that the switch to a revision must apply to a target, or nil. Any switch completes one that has begun.
func (f files) dueTransfer(v *revision, key string) *sealedTransfer {
	sealed, _ := readJSON[sealedTransfer](f.spool(key, sealFile))    // The next deploy replaces a damaged seal.
	record, _ := readJSON[transferRecord](f.transferRecordFile(key)) // locate reports the error.
	applied := record.At != sealed.Record.At
	if sealed.Revision == "" || applied || sealed.Revision != v.id && !record.Unfinished {
		return nil
	}
	return &sealed
}

// requireData fails unless a revision has its data. Before the switch, a transfer that is due counts.
func (r *Runner) requireData(ctx context.Context, v *revision, beforeSwitch bool) error {
	for _, p := range v.transfers.Placeholders {
		if !p.Mode.IsDir() && !exists(r.path(project.Root, p.Path)) {
			return fmt.Errorf(`the guest lacks the skipped file %s: deploy with --skip-mount "", or remove the mount`, project.MountName(p.Path))
		}
	}
	for _, t := range r.knownTargets(v) {
		if beforeSwitch && r.dueTransfer(v, t.Key()) != nil {
			continue
		}
		d, err := r.locate(ctx, t)
		switch {
		case err != nil:
			return err
		case !d.awaitsFiles(exists(r.spool(t.Key()))):
		case t.Volume != "":
			return fmt.Errorf("%w, and the import into %s has not finished: deploy with --import %s=SOURCE; to start without data, "+
				"import an empty directory", errDataMissing, t.Describe(), t.VolumeKey)
		default:
			return fmt.Errorf("%w, and the guest lacks the files of %s: deploy from the directory that has them", errDataMissing, t.Describe())
		}
	}
	return nil
}

// awaitsFiles reports whether a target holds the project back, given whether a transfer to it has begun.
func (d *destination) awaitsFiles(begun bool) bool {
	switch {
	case d.record.Unfinished:
		return true
	case d.hasFiles:
		return false
	case d.Volume != "" && d.Version > 0 && d.record.Version == 0:
		return true
	case d.Volume != "": // If the volume exists, the services have already run without files in it.
		return begun && d.dir == ""
	}
	return d.Version > 0 && (d.record.Version == 0 || !exists(d.dir))
}

// otherFiles warns of the large mounts whose files are not those with which a revision was deployed.
func (f files) otherFiles(v *revision, kind project.Kind) (warnings []string) {
	for _, u := range v.uploads {
		record, _ := readJSON[transferRecord](f.transferRecordFile(u.key)) // locate reports the error.
		name := project.MountName(u.path)
		switch {
		case record.Version == 0 || record.Version == u.version || f.dueTransfer(v, u.key) != nil || !exists(f.path(project.Root, u.path)):
		case kind == project.Rollback || kind == project.Revert:
			warnings = append(warnings, "the rollback does not return the earlier files of the large mount "+name+": deploy them again, or restore a backup")
		case u.digest != noUpload:
			warnings = append(warnings, fmt.Sprintf("%s is a large mount in the guest, so it keeps its files, and your smaller copy is not used. "+
				"To use your copy, remove %s in the guest, and deploy again.", name, path.Join(project.Root, u.path)))
		case kind != project.Deploy && record.Version < u.version:
			warnings = append(warnings, "the large mount "+name+" has the files of an earlier deploy")
		}
	}
	return warnings
}

// bringsFiles reports whether the deploy of a revision has found changes in a large mount.
func (f files) bringsFiles(old *revision, u upload) bool {
	record, _ := readJSON[transferRecord](f.transferRecordFile(u.key)) // locate reports the error.
	return u.version > max(1, record.Version, old.targetVersion(u.key))
}
