package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

const (
	watchInterval = time.Second
	// doubtTime is how long a doubtful verdict must last to become a failure. It outlasts the planned restart of a worker.
	doubtTime = crashMemory + 5*time.Second
)

// verdict is the result of one look at a watched revision.
type verdict int

const (
	undecided verdict = iota
	doubtful
	// passing means that the containers have passed, so that only the routes remain.
	passing
	broken
	// disturbed means that the user has stopped a service, so a failure says nothing about the revision.
	disturbed
)

// judgeUpdate decides about the update u, for which a is the latest attempt. The revision is proven if it has worked for
// longer than its watch, although no plugin has seen that.
func judgeUpdate(w *world, a *attempt, u *update, proven bool) (verdict, []finding) {
	if a.Phase != phaseDone {
		return undecided, nil
	}
	if w.id != a.Secret.Revision || a.CreatedAt.IsZero() {
		return broken, []finding{found("", failed, projectreport.NotApplied, 0)}
	}
	problems, worst := w.problemsOfUpdate(u)
	duration := u.Watch
	if u.Kind == project.Revert {
		duration = 0
	}
	switch failedAt := a.RetryAt.Add(-a.RetryDelay); {
	case slices.ContainsFunc(problems, func(f finding) bool { return f.Cause == projectreport.Stopped }):
		return disturbed, problems
	case proven:
		return passing, problems
	case w.migrates():
		return undecided, nil
	case a.Outcome != project.Succeeded && w.migratedAt().After(failedAt): // The services may only have lacked that migration.
		return undecided, nil
	case worst == failed || worst > works && a.Outcome != project.Succeeded:
		return broken, problems
	case worst == failing && w.now.Sub(w.startedAt(a)) >= patience:
		return doubtful, problems
	case worst > works || w.quietFor(a) < duration:
		return undecided, problems
	}
	return passing, nil
}

// problemsOfUpdate is like problems, but counts even one crash after the start, and ignores the services that were stopped before.
func (w *world) problemsOfUpdate(u *update) (list []finding, worst severity) {
	for _, s := range w.services {
		f := w.judge(s)
		for _, c := range containersOf(s, w.containers) {
			if last := w.crashes[c.ID]; w.mayCrashAgain(&c) && !last.Early {
				f = found(s.name, failed, projectreport.Crashed, last.ExitCode)
			} else if w.mayCrashAgain(&c) && f.severity == starting {
				f = found(s.name, starting, projectreport.Crashed, last.ExitCode)
			}
		}
		if f.severity != works && (f.Cause != projectreport.Stopped || !slices.Contains(u.Stopped, s.name)) {
			list, worst = append(list, f), max(worst, f.severity)
		}
	}
	return list, worst
}

// watch implements project.Watch. It keeps nothing important in memory, so another session can finish it.
func (s *session) watch(ctx context.Context, secret project.SecretID, log io.Writer) (project.Result, error) {
	started, u := s.await(ctx, secret, s.expected, log), s.updateOf(secret.Revision)
	if u.State == "" || started.Outcome == project.Interrupted || started.Outcome == project.NotDelivered {
		return started, nil
	}
	if started.Outcome == project.Succeeded && u.Kind != project.Revert {
		fmt.Fprintln(log, "Watching the project until it has worked for", u.Watch)
	}
	shown := map[string]bool{}
	announce := sync.OnceFunc(func() { fmt.Fprintln(log, "Waiting for the end of a migration, which a rollback must not interrupt") })
	for trustedAt := s.now(); ; {
		a, err := s.status()
		if err != nil || a.Secret != secret || a.Phase == phaseStopped || s.fenced() {
			return interrupted, err
		}
		w, err := s.look(ctx, false)
		if err != nil {
			return interrupted, err
		}
		v, problems := s.judgeWithRoutes(ctx, w, a, &u)
		if v != doubtful {
			trustedAt = s.now()
		} else if s.now().Sub(trustedAt) >= doubtTime {
			v = broken
		}
		if started.Outcome == project.Succeeded { // Otherwise the attempt has shown them.
			s.showOnce(ctx, w, a, problems, shown, log)
		}
		switch {
		case v == passing:
			if len(problems) == 0 && u.Kind != project.Revert {
				fmt.Fprintln(log, "The update has passed its watch")
			}
			return project.Result{}, s.passWatch(ctx, w, u)
		case v == disturbed:
			return project.Result{Outcome: project.Interrupted, Message: "the update cannot be judged, because " + join(problems)}, nil
		case v == broken && w.mayMigrate():
			announce()
		case v == broken:
			return s.failWatch(a, u, problems)
		}
		if err := s.sleep(ctx, watchInterval); err != nil {
			return interrupted, err
		}
	}
}

// judgeWithRoutes gives a port the whole watch to answer, because a service without a health check may migrate before it listens.
func (r *Runner) judgeWithRoutes(ctx context.Context, w *world, a *attempt, u *update) (verdict, []finding) {
	v, problems := judgeUpdate(w, a, u, u.Target != "" && r.revisionOf(good) == w.id)
	if v != passing || len(problems) > 0 {
		return v, problems
	}
	switch silent := r.silentPorts(ctx, u.Answers); {
	case len(silent) == 0:
		return passing, nil
	case w.quietFor(a) < u.Watch:
		return undecided, nil
	default:
		return doubtful, silent
	}
}

func (r *Runner) passWatch(ctx context.Context, w *world, u update) error {
	if err := errors.Join(r.remove(r.local(reserveFile)), r.markGood(w)); err != nil {
		return err
	}
	if err := r.writeJSON(w.file(updateFile), u.passed()); err != nil {
		return err
	}
	_ = r.cleanUp(ctx) // The service repeats it each day.
	return nil
}

// failWatch leaves a new revision in the state Watching, so that the next session judges it again if the plugin dies.
func (r *Runner) failWatch(a *attempt, u update, problems []finding) (project.Result, error) {
	result := project.Result{Outcome: project.Failed, Message: cmp.Or(a.Message, join(problems)), Backup: u.Backup}
	switch err := r.remove(r.local(reserveFile)); {
	case err != nil:
		return result, err
	case u.Kind == project.Revert && a.CreatedAt.IsZero(): // The earlier revision has not started, so its data is not at fault.
		return project.Result{Outcome: project.Interrupted, Message: "the guest keeps trying to roll back, but " + result.Message}, nil
	case u.Kind == project.Revert:
		u.State = projectreport.RollbackFailed
	case u.Target == "" && slices.ContainsFunc(problems, func(f finding) bool { return f.Cause == projectreport.PortSilent }):
		u.State, u.Failure = projectreport.Failed, reported(problems)
	case u.Target == "": // The check finds the other problems by itself.
		u = update{Kind: u.Kind}
	default:
		if result.Archive, err = os.ReadFile(r.state(u.Target, project.KeyArchive)); err != nil {
			return result, err
		}
		u.Failure = reported(problems)
	}
	return result, r.writeJSON(r.state(a.Secret.Revision, updateFile), u)
}
