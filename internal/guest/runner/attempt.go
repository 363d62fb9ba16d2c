//go:build linux

package runner

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

type phase string

// The package comment describes the first three phases.
const (
	phaseStaging   phase = "Staging"
	phaseSwitching phase = "Switching"
	phaseStarting  phase = "Starting"
	phaseDone      phase = "Done"
	// phaseStopped means that the project's unit has been stopped.
	phaseStopped phase = "Stopped"
)

// The delay before a failed attempt is retried doubles within these limits.
const minRetryDelay, maxRetryDelay = 5 * time.Second, time.Hour

// trigger is the reason for an attempt.
type trigger string

const (
	// byChange is a new Secret for which nobody waits, or an outage.
	byChange trigger = ""
	byTimer  trigger = "Timer"
	// byDeploy is a user's request for another revision, and byRepeat is one for the active revision.
	byDeploy trigger = "Deploy"
	byRepeat trigger = "Repeat"
)

// attempt is the status of the service. It is the zero value after a boot.
type attempt struct {
	Serial int
	Phase  phase
	Secret project.SecretID
	// Requests has the IDs of the requests that the attempt answers.
	Requests []string
	// Session identifies the start of Docker. DockerDown is true while Docker does not answer.
	Session    string
	DockerDown bool

	Trigger trigger
	// AfterOutage is true if Docker or the project has been down before.
	AfterOutage bool
	// Refusal says why the Secret's revision cannot be staged. The attempt then starts the active revision.
	Refusal string
	// AwaitsData is true if the Secret's revision lacks the files of a transfer.
	AwaitsData bool
	// Substitution is a warning that the attempt starts the last good revision, because the data lacks an image or files of the Secret's.
	Substitution string
	// Revision is the revision that the attempt starts.
	Revision string
	// CreatedAt is when the switch has ended, and ProgressAt is when a container was last started.
	CreatedAt, ProgressAt time.Time
	// UpdatedAt is when the last attempt has ended that was requested, or that a new Secret has caused.
	UpdatedAt time.Time
	// Started has the IDs of the containers that were started, and Shown the waits that were logged.
	Started, Shown []string
	Warnings       []string
	// LogsShownAt is when the log of each service was last copied to the attempt's log.
	LogsShownAt map[string]time.Time

	Outcome project.Outcome
	EndedAt time.Time
	// Message explains the last failure for this Secret, and stays during a retry.
	Message    string
	RetryDelay time.Duration
	RetryAt    time.Time
}

func (a *attempt) requested() bool { return a.Trigger == byDeploy || a.Trigger == byRepeat }

// request asks for an attempt as soon as the guest has a Secret. Its file is named after its ID.
type request struct {
	ID     string
	Secret project.SecretID
	// Repeat is true if the revision was already active when the request was made.
	Repeat bool
}

// nextAttempt returns the attempt to begin, or nil if the last one still applies.
func nextAttempt(last *attempt, secret project.SecretID, session string, requests []request, now time.Time) *attempt {
	next := &attempt{Serial: last.Serial + 1, Phase: phaseStaging, Secret: secret, Session: session}
	if secret == last.Secret {
		next.Requests, next.UpdatedAt = slices.Clone(last.Requests), last.UpdatedAt
	}
	for _, r := range requests {
		if r.Secret == secret && !slices.Contains(next.Requests, r.ID) {
			next.Requests, next.Trigger = append(next.Requests, r.ID), cmp.Or(next.Trigger, byDeploy)
			if r.Repeat {
				next.Trigger = byRepeat
			}
		}
	}
	outage := session != last.Session || last.Phase == phaseStopped
	// If the last attempt has started nothing, the project is still down.
	unfinished := last.Phase == phaseStaging || last.Phase == phaseSwitching
	next.AfterOutage = outage || last.AfterOutage && (unfinished || last.Revision == "")
	switch {
	case next.requested() || secret != last.Secret || outage:
		return next
	case last.Phase == phaseDone && last.Outcome != project.Succeeded && !now.Before(last.RetryAt):
		next.Trigger, next.Message, next.RetryDelay = byTimer, last.Message, last.RetryDelay
		next.AwaitsData = last.AwaitsData
		return next
	}
	return nil
}

func (f files) status() (*attempt, error) {
	a, err := readJSON[attempt](f.run("status.json"))
	return &a, err
}

func (f files) saveStatus(a *attempt) error { return f.writeJSON(f.run("status.json"), a) }

// requests returns the requests that wait for an attempt.
func (f files) requests() (list []request) {
	entries, _ := os.ReadDir(f.run("requests"))
	for _, e := range entries {
		if r, _ := readJSON[request](f.run("requests", e.Name())); r.ID != "" && !strings.HasPrefix(e.Name(), ".") {
			list = append(list, r)
		}
	}
	return list
}
