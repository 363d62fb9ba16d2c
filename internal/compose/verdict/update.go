//go:build linux

package verdict

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// Update says how a revision was deployed.
type Update struct {
	Kind project.Kind `json:"kind,omitempty"`
	// The remaining fields are empty unless the update rolls back on a failure, or is such a rollback.
	State projectreport.UpdateState `json:"state,omitempty"`
	Watch time.Duration             `json:"watch,omitempty"`
	// At, StartTimeout and Unchanged are absent from the records of 1ca4344c. At is when the update was requested.
	At           time.Time     `json:"at,omitzero"`
	StartTimeout time.Duration `json:"startTimeout,omitempty"`
	// Unchanged names the services that have the same image, settings and files as in Target.
	Unchanged []string `json:"unchanged,omitempty"`
	// Target is the revision to return to, and Backup has its data.
	Target string `json:"target,omitempty"`
	Backup string `json:"backup,omitempty"`
	// Earlier, Stopped and Answers describe the migrations, the services and the routes before the update.
	Earlier Migrations    `json:"earlier,omitempty"`
	Stopped []string      `json:"stopped,omitempty"`
	Answers []RouteAnswer `json:"answers,omitempty"`
	// Failure says why the new revision has not passed its watch.
	Failure projectreport.Findings `json:"failure,omitempty"`
}

// IsOpen reports whether the revision has yet to show that it works as the one before the update did.
func (u *Update) IsOpen() bool { return u.State != "" && u.State != projectreport.RolledBack }

// tests reports whether the update is being watched, and has changed a service.
func (u *Update) tests(service string) bool {
	return u.State == projectreport.Watching && !slices.Contains(u.Unchanged, service)
}

// ExpectedAnswers returns how the routes must answer for the revision to work.
func (u *Update) ExpectedAnswers() []RouteAnswer {
	if !u.IsOpen() {
		return nil
	}
	return u.Answers
}

// StartLimit returns how long a container that keeps running has to pass its health check and its routes.
func (u *Update) StartLimit() time.Duration {
	switch {
	case !u.IsOpen():
		return project.DefaultStartTimeout
	case u.StartTimeout > 0:
		return u.StartTimeout
	case u.Watch != project.DefaultWatch: // A stored update can lack StartTimeout.
		return u.Watch
	}
	return project.DefaultStartTimeout
}

// ProbeInterval is longer for an update that has remained open, because services log each request.
func (u *Update) ProbeInterval(now time.Time) time.Duration {
	if now.Sub(u.At) > u.StartLimit()+u.Watch {
		return doubtTime / 2
	}
	return WatchInterval
}

// IsDisturbedBy reports whether the user has stopped a service since the update, so that a verdict says nothing about it.
func (u *Update) IsDisturbedBy(v Verdict) bool {
	return slices.ContainsFunc(v.Stopped, func(f Finding) bool { return !slices.Contains(u.Stopped, f.Service) })
}

// IsPassedBy reports whether the verdict on a working revision ends an open update.
func (u *Update) IsPassedBy(v Verdict) bool {
	watched := u.State != projectreport.Watching || v.WorksFor >= u.Watch
	return u.IsOpen() && watched && !u.IsDisturbedBy(v)
}

// Passed returns what remains of the record once its revision works.
func (u *Update) Passed() Update {
	if u.Kind != project.Revert {
		return Update{Kind: u.Kind}
	}
	rest := *u
	rest.State = projectreport.RolledBack
	return rest
}

// KeepsStopped reports whether the update leaves the services alone that the user has stopped.
func (u *Update) KeepsStopped() bool { return u.Kind == project.Pull || u.Kind == project.Revert }

// StartsAll reports whether an attempt also starts the services that the user has stopped.
func (u *Update) StartsAll(a *Attempt) bool { return a.Requested() && !u.KeepsStopped() }

// WatchInterval is how often the service and a session look at an open update.
const WatchInterval = time.Second
