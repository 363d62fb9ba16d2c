package runner

import (
	"cmp"
	"errors"
	"os"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// flawedFile marks a revision that has started well, but was crashing when it last ran.
const flawedFile = "flawed"

// markGood makes a working revision the target of later rollbacks.
func (r *Runner) markGood(w *world) error {
	last, err := r.linked(good)
	if err != nil || last.id == w.id {
		return err
	}
	if last.id != "" && (!exists(last.file(flawedFile)) || r.revisionOf(previous) == "") {
		was, err := last.identity()
		if err != nil {
			return err
		}
		is, err := w.identity()
		if err == nil && was != is {
			err = r.link(r.state(previous), last.id)
		}
		if err == nil && r.revisionOf(stable) == "" {
			err = r.link(r.state(stable), last.id)
		}
		if err != nil {
			return err
		}
	}
	return r.link(r.state(good), w.id)
}

// rate records how the active revision does after its start. A service that crashes slowly passes its deploy, so the last two
// revisions that have started well can both be useless for a rollback.
func (r *Runner) rate(w *world, a *attempt) error {
	switch {
	case w.id == "" || w.id != a.Revision || w.id == r.revisionOf(stable) || a.Phase != phaseDone:
		return nil
	case slices.ContainsFunc(w.containers, func(c docker.Container) bool { return w.mayCrashAgain(&c) }):
		return r.writeJSON(w.file(flawedFile), true)
	case len(w.problems()) > 0 || w.migrates():
		return nil
	}
	if err := r.remove(w.file(flawedFile)); err != nil || w.quietFor(a) < stableAfter+w.update.Watch {
		return err
	}
	if err := r.markGood(w); err != nil {
		return err
	}
	return r.link(r.state(stable), w.id)
}

// rollbackTarget returns the newest other revision that has worked, or "". It prefers one that was not crashing.
func (f files) rollbackTarget(from string) (target string) {
	for _, link := range []string{good, previous, stable} {
		switch id := f.revisionOf(link); {
		case id == "": // Without a previous revision, the stable one is the same project as the good one.
			return target
		case id == from:
		case !exists(f.state(id, flawedFile)):
			return id
		default:
			target = cmp.Or(target, id)
		}
	}
	return target
}

// Mark records the backup that precedes an update, and returns the last revision that has worked. After a failed
// update, the backup to return to is still the one from before that update.
func (r *Runner) Mark(backup string) (string, error) {
	last := r.revisionOf(good)
	if last == "" || last != r.revisionOf(active) {
		return last, nil
	}
	return last, r.write(r.state(last, "backup"), []byte(backup+"\n"))
}

// Previous returns the archive for a rollback, and the backup that has its data. The backup is "" if no later
// revision has run.
func (r *Runner) Previous() (backup string, archive []byte, _ error) {
	secret, err := r.readSecret()
	if err != nil {
		return "", nil, err
	}
	target := r.rollbackTarget(secret.ID().Revision)
	if target == "" {
		return "", nil, errors.New("the guest has no earlier project that has worked")
	}
	if target != r.revisionOf(active) {
		backup = text(r.state(target, "backup"))
	}
	archive, err = os.ReadFile(r.state(target, project.KeyArchive))
	return backup, archive, err
}
