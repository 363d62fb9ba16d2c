//go:build linux

package runner

import (
	"cmp"
	"context"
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
func (r *Runner) rate(ctx context.Context, w *world, a *attempt) error {
	if w.id == "" || w.id != a.Revision || a.Phase != phaseDone {
		return nil
	}
	v := decide(w, a)
	working := v.state == revisionWorking && !w.migrates()
	if working && w.id == a.Secret.Revision && w.update.isPassedBy(v) {
		if err := r.passUpdate(ctx, w); err != nil {
			return err
		}
	}
	switch {
	case w.id == r.revisionOf(stable):
		return nil
	case slices.ContainsFunc(w.containers, func(c docker.Container) bool { return w.mayCrashAgain(&c) }):
		return r.writeJSON(w.file(flawedFile), true)
	case !working || len(v.stopped) > 0 || w.update.isOpen():
		return nil
	}
	if err := r.remove(w.file(flawedFile)); err != nil || v.worksFor < stableAfter {
		return err
	}
	if err := r.markGood(w); err != nil {
		return err
	}
	return r.link(r.state(stable), w.id)
}

// passUpdate ends a watch or a rollback. That requires no plugin, because the Secret stays as it is.
func (r *Runner) passUpdate(ctx context.Context, w *world) error {
	if err := errors.Join(r.remove(r.local(reserveFile)), r.markGood(w)); err != nil {
		return err
	}
	w.update = w.update.passed()
	if err := r.writeJSON(w.file(updateFile), w.update); err != nil {
		return err
	}
	_ = r.cleanUp(ctx) // The service repeats it each day.
	return nil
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
