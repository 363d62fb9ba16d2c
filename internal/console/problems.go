package console

import (
	"maps"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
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
		w := h.workspace()
		h.problems, h.notes = h.newProblems(problem.List(w, now)), h.callouts(problem.Notes(w, now))
		h.updateKeptDisks(now)
		h.problemsAt, h.problemsDirty = now, false
		h.hostingDirty = true // The ages of hosted guests also change with time alone.
	}
}

// newProblems reports an outage as one problem, instead of one problem for each kind that it hides.
func (h *hub) newProblems(problems []problem.Problem) []Problem {
	err := h.outage(followedKinds)
	if err == nil {
		return h.callouts(problems)
	}
	outage := callout("outage", "The console cannot read from the API server", explain(err).Message, h.command("status"))
	outage.Remedy = "The console keeps trying, and other problems may be unknown until it succeeds. To see the cause, run this command."
	problems = slices.DeleteFunc(problems, func(p problem.Problem) bool { return p.Reason == problem.ReasonUnreadable })
	return append([]Problem{outage}, h.callouts(problems)...)
}

func (h *hub) workspace() *problem.Workspace {
	w := problem.NewWorkspace()
	w.Deployments, w.Contracts = slices.Collect(maps.Values(h.deployments)), h.contracts
	w.Repos, w.Offers, w.Hosted = values(h.repos), values(h.offers), values(h.hosted)
	w.Key = h.key
	for k, source := range h.sources {
		w.AddError(k, source.err)
	}
	return w
}

func (h *hub) callouts(problems []problem.Problem) (shown []Problem) {
	for _, p := range problems {
		if len(shown) == maxProblems {
			return append(shown, callout("more/"+string(p.Severity), "There are more problems", "This command lists all of them.", h.command("status")))
		}
		entry := callout(p.Key(), p.Title(), p.Message, strings.Join(p.CommandLines(h.Program, h.Flags), " && "))
		entry.Critical, entry.Remedy = p.Severity == problem.Critical, p.Remedy+"."
		if !p.Deadline.IsZero() {
			entry.Remedy = "The deadline is " + timeText(p.Deadline) + ". " + entry.Remedy
		}
		h.addRemedy(&entry, &p)
		shown = append(shown, entry)
	}
	return shown
}

// addRemedy names a problem's guests, and adds the page or the button that does what the problem's command does.
func (h *hub) addRemedy(entry *Problem, p *problem.Problem) {
	command := strings.Join(p.Command, " ")
	switch command {
	case "offers":
		entry.Page, entry.PageLabel = "#/offers", "See the offers"
	case "host":
		entry.Page, entry.PageLabel = "#/hosting", "See the hosted guests"
	}
	guests := h.affectedBy(p.Subject)
	for _, g := range guests {
		entry.Guests = append(entry.Guests, g.key())
	}
	if len(guests) != 1 {
		return
	}
	g := guests[0]
	switch page, name := "#/guests/"+g.key(), p.Object; command {
	case "ssh " + name:
		entry.Page, entry.PageLabel = page+"/terminal", "Go to the terminal"
	case "logs " + name:
		entry.Page, entry.PageLabel = page+"/log", "Read the log"
	case "backups " + name:
		entry.Page, entry.PageLabel = page+"/backups", "See the backups"
	case "list " + name:
		entry.Page, entry.PageLabel = page+"/overview", "See the guest"
	case "start " + name, "restart " + name, "backup " + name, "delete " + name, "move " + name + " --to HOST":
		entry.Actions = []Action{h.action(g, p.Command[0], "")}
	case "move " + name + " --abort":
		entry.Actions = []Action{h.action(g, "abort", "")}
	case "undelete " + name + " --award " + p.LostAward:
		if g.d.Kind == client.Infras {
			entry.Actions = []Action{h.undeleteAction(g.d.Target, g.Contract, p.LostAward)}
		}
	}
}

// affectedBy returns the guest that a subject names, or all guests of the deployment that it names.
func (h *hub) affectedBy(s problem.Subject) []*guest {
	kind := map[string]*client.Kind{client.Infras.Name: client.Infras, client.EphemeralInfras.Name: client.EphemeralInfras}[s.Kind]
	d := h.deployments[client.Target{Kind: kind, Name: s.Name}]
	if d == nil {
		return nil
	}
	return slices.DeleteFunc(h.guestsOf(d), func(g *guest) bool { return s.Contract != "" && g.Contract != s.Contract })
}

// guestAt returns nil if the deployment or its contract does not exist.
func (h *hub) guestAt(t client.Target, contract string) *guest {
	if d := h.deployments[t]; d != nil {
		for _, g := range h.guestsOf(d) {
			if g.Contract == contract {
				return g
			}
		}
	}
	return nil
}
