package console

import (
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// maxProblems limits the problems that the page shows.
	maxProblems = 20
	// problemInterval is how often the problems are recomputed if no object changes.
	problemInterval = 5 * time.Second
)

func callout(key, title, message, command string) Problem {
	return Problem{Key: key, Title: text(title), Message: text(message), Command: command}
}

// updateProblems recomputes the problems if they are outdated. That reads all objects, so a single change waits for a tick.
func (h *hub) updateProblems(tick bool) {
	now := h.Clock.Now()
	if tick && h.problemsDirty || awake.Elapsed(h.problemsAt, now) >= problemInterval {
		h.problems, h.problemsAt, h.problemsDirty = h.newProblems(now), now, false
	}
}

func (h *hub) newProblems(now time.Time) (shown []Problem) {
	w := problem.NewWorkspace()
	w.Deployments, w.Contracts = slices.Collect(maps.Values(h.deployments)), h.contracts
	w.Repos, w.Offers, w.Hosted = values(h.repos), values(h.offers), values(h.hosted)
	for k, source := range h.sources {
		w.AddError(k, source.err)
	}
	for _, p := range problem.List(w, now) {
		if len(shown) == maxProblems {
			return append(shown, callout("more", "There are more problems", "This command lists all of them.", h.command("status")))
		}
		entry := callout(p.Key(), p.Title(), p.Message, p.CommandLine(h.Program, h.Flags))
		entry.Critical, entry.Remedy = p.Severity == problem.Critical, p.Remedy+"."
		if !p.Deadline.IsZero() {
			entry.Remedy = "The deadline is " + timeText(p.Deadline) + ". " + entry.Remedy
		}
		shown = append(shown, entry)
	}
	return shown
}
