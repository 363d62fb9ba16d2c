package rollout

import (
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// State is a step of an update, or its result.
type State string

// These are the steps, in their usual order. Nothing lasting changes before Switching.
const (
	// Observing checks the deployed revision. Resuming finishes the watch that an earlier run has begun for it.
	Observing State = "Observing"
	Resuming  State = "Resuming"
	// Staging sends the files, and builds and pulls the images. BackingUp has the plan reviewed, stops the services whose
	// data is replaced, and takes a backup.
	Staging   State = "Staging"
	BackingUp State = "BackingUp"
	// Switching records the update in the guest, and then writes the Secret.
	Switching State = "Switching"
	// Starting waits for the new revision, and watches it if the user has asked for that.
	Starting State = "Starting"
	// Reverting and Restarting repeat those two steps for the revision that ran before.
	Reverting  State = "Reverting"
	Restarting State = "Restarting"
)

// These are the results.
const (
	Unchanged State = "Unchanged"
	Updated   State = "Updated"
	// Unhealthy means that nothing was changed, and that the project does not work.
	Unhealthy State = "Unhealthy"
	// Failed means that the new revision does not work, and stays.
	Failed         State = "Failed"
	RolledBack     State = "RolledBack"
	RollbackFailed State = "RollbackFailed"
)

// IsResult reports whether a rollout has come to its end.
func (s State) IsResult() bool {
	return slices.Contains([]State{Unchanged, Updated, Unhealthy, Failed, RolledBack, RollbackFailed}, s)
}

// facts is what the steps have found so far.
type facts struct {
	// kind is that of the options, unless a Deploy has found that it only needs to pull.
	kind                   project.Kind
	unattended, resumeOnly bool
	// works says whether the revision has worked at the last check, start or watch.
	works bool
	// recorded is the state of the update that has deployed the present Secret.
	recorded  projectreport.UpdateState
	newImages bool
	// canRevert is true if a failed watch has returned the revision that ran before.
	canRevert bool
}

func (f facts) healthy() bool { return f.works && !f.recorded.Broken() }

// first returns the first step. An edit replaces the deployed revision, so the state of that revision does not matter.
func first(kind project.Kind, unchanged bool) State {
	if unchanged || kind == project.Pull {
		return Observing
	}
	return Staging
}

// next returns the state that follows a completed step. It does no I/O.
func next(done State, f facts) State {
	switch done {
	case Observing:
		return afterObserving(f)
	case Staging:
		if f.kind == project.Pull && !f.newImages {
			return either(f.healthy(), Unchanged, Unhealthy)
		}
		return BackingUp
	case BackingUp:
		return Switching
	case Switching:
		return Starting
	case Resuming:
		return afterWatching(f, either(f.resumeOnly, Updated, Observing))
	case Starting:
		return afterWatching(f, Updated)
	case Reverting:
		return Restarting
	case Restarting:
		return either(f.works, RolledBack, RollbackFailed)
	}
	return done
}

func afterWatching(f facts, success State) State {
	switch {
	case f.works:
		return success
	case f.canRevert:
		return Reverting
	}
	return Failed
}

func afterObserving(f facts) State {
	switch {
	case f.recorded == projectreport.Watching:
		return Resuming
	case f.recorded == projectreport.RollingBack:
		return Restarting
	case f.resumeOnly:
		return Unchanged
	case f.unattended && !f.healthy():
		return Unhealthy
	case f.works && f.kind != project.Pull:
		return either(f.healthy(), Unchanged, Unhealthy)
	}
	return Staging
}

func either(condition bool, yes, no State) State {
	if condition {
		return yes
	}
	return no
}
