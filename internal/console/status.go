package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/console/web"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxProblems limits the problems of deployments, so that they do not bury the table.
const maxProblems = 20

// isOutage reports whether a list has failed for a reason other than the user's permissions. Another
// cluster may serve the other kinds, but a server without deployments is the wrong server.
func isOutage(k *client.Kind, err error) bool {
	return err != nil && !client.IsRefused(err) || client.IsNotServed(err) && (k == client.Infras || k == client.EphemeralInfras)
}

func (h *hub) newStatus() *Status {
	s := &Status{Context: text(h.Context), Connection: "live", HasTerminal: web.HasTerminal()}
	for _, k := range guestKinds {
		switch source := h.sources[k]; {
		case isOutage(k, source.err):
			s.Connection, s.Message = "stale", explain(source.err).Message
		case source.err != nil:
			s.Denied = append(s.Denied, text(fmt.Sprintf("%ss are not shown: %v", k.Name, source.err)))
		case s.Connection == "stale":
		case !source.answered:
			s.Connection = "connecting"
		case !source.listingSince.IsZero() && time.Since(source.listingSince) > listGrace:
			s.Connection, s.Message = "stale", "the console is reconnecting to the API server"
		}
	}
	if err := h.sources[client.AtprotoRepos].err; err != nil && s.Connection == "live" {
		s.Denied = append(s.Denied, text(fmt.Sprintf("The problems of accounts are not shown: %v", err)))
	}
	var accounts []string
	for _, name := range slices.Sorted(maps.Keys(h.repos)) {
		repo := h.repos[name]
		if repo.Spec.CredentialsRef == nil {
			continue
		}
		switch account := cmp.Or(repo.Status.Handle, repo.Status.DID); {
		case account == "" || slices.Contains(accounts, account):
		case repo.Spec.Default:
			accounts = slices.Insert(accounts, 0, account)
		default:
			accounts = append(accounts, account)
		}
		s.Problems = append(s.Problems, h.accountProblems(repo)...)
	}
	s.Account = text(strings.Join(accounts, ", "))
	s.Problems = slices.Concat(s.Problems, h.guestProblems(), h.drainProblems(), h.keptProblems())
	return s
}

func problem(key, title, message, command string) Problem {
	return Problem{Key: key, Title: text(title), Message: text(message), Command: command}
}

func (h *hub) accountProblems(repo *v1alpha1.AtprotoRepo) (problems []Problem) {
	account := cmp.Or(repo.Status.Handle, repo.Name)
	for _, c := range repo.Status.Conditions {
		var title, command string
		isTrue := c.Status == metav1.ConditionTrue
		switch {
		case c.Type == v1alpha1.ConditionOrphans && isTrue && c.Reason == v1alpha1.ReasonHeartbeatStale:
			title, command = "Guests of %s have no heartbeat", h.command("takeover %s", repo.Name)
		case c.Type == v1alpha1.ConditionOrphans && isTrue:
			title, command = "The account %s has orphans", h.command("orphans")
		case c.Type == v1alpha1.ConditionExecutor && c.Status == metav1.ConditionFalse:
			title, command = "Another installation runs the guests of %s", h.command("takeover %s", repo.Name)
		case c.Type == v1alpha1.ConditionSessionExpiring && isTrue:
			title, command = "The login of %s must be renewed", h.command("login %s --secret=NAMESPACE/NAME", repo.Status.DID)
			c.Message += "; for a standalone service, run infra-apiserver standalone login instead of this command"
		case c.Type == v1alpha1.ConditionReady && c.Status == metav1.ConditionFalse:
			title = "The account %s is not ready"
		default:
			continue
		}
		problems = append(problems, problem("arepo/"+repo.Name+"/"+c.Type, fmt.Sprintf(title, account), c.Message, command))
	}
	return problems
}

func (h *hub) deploymentProblems(d *client.Deployment, guests []*guest) (problems []Problem) {
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionOnHold); c != nil && c.Status == metav1.ConditionTrue {
		command := h.command("tree %s", d.Arg())
		switch c.Reason {
		case v1alpha1.ReasonRepositoryRolledBack, v1alpha1.ReasonChangedWhileObserveOnly:
			command = h.command("resume %s --republish", d.Arg()) // Unlike --accept, it ends no guest.
		case v1alpha1.ReasonUnknownGuest:
			command = h.command("orphans")
		}
		problems = append(problems, problem(d.Kind.Short+"/"+d.Name+"/hold", d.Arg()+" is on hold", c.Message, command))
	}
	for _, g := range guests {
		if g.Backup != nil && g.Backup.Reason != "" {
			problems = append(problems, problem(g.key()+"/backup", "The backups of "+g.Name+" need attention", g.Backup.Message, h.command("backups %s", g.Name)))
		}
		problems = append(problems, h.failureProblems(g)...)
		if !d.HasGuest(g.Contract) || d.Meta.DeletionTimestamp != nil {
			continue
		}
		if c := meta.FindStatusCondition(g.conditions(), v1alpha1.ConditionEnding); c != nil && c.Status == metav1.ConditionTrue && g.State == client.StateEnding {
			command := h.command("offers")
			if d.HasData(g.Contract) {
				command = h.command("move %s --to HOST", g.Name)
			}
			problems = append(problems, problem(g.key()+"/ending", "The host of "+g.Name+" will end it", g.Message, command))
		}
	}
	return problems
}

// failureProblems returns one problem if a guest or its user data has failed.
func (h *hub) failureProblems(g *guest) []Problem {
	title, advice, command := g.Name+" has failed", "To try again, stage and request the contract.", h.command("stage %s", g.Name)
	if g.d.Kind == client.EphemeralInfras {
		advice, command = "To try again, delete the guest and create it again.", h.command("delete %s", g.Name)
	}
	switch {
	case g.State == client.StateUserDataFailed:
		title, advice = "The user data of "+g.Name+" has failed", "Read the log. To run corrected user data, delete the guest and create it again."
	case g.State != client.StateFailed:
		return nil
	}
	if g.Host != "" { // Only a guest that had a host can have a log.
		command = h.command("logs %s", g.Name)
	}
	if g.Message != "" {
		advice = strings.TrimSuffix(g.Message, ".") + ". " + advice
	}
	return []Problem{problem(g.key()+"/failed", title, advice, command)}
}

func (h *hub) guestProblems() (problems []Problem) {
	for _, name := range slices.Sorted(maps.Keys(h.problems)) {
		if problems = append(problems, h.problems[name]...); len(problems) > maxProblems {
			return append(problems[:maxProblems], problem("more", "More guests have problems", "The table shows their states.", h.command("list -o wide")))
		}
	}
	return problems
}

func (h *hub) drainProblems() (problems []Problem) {
	for _, name := range slices.Sorted(maps.Keys(h.offers)) {
		if drain := h.offers[name].Spec.Drain; drain != nil {
			message := strings.TrimSuffix("It accepts no new guests, and its guests end at "+timeText(drain.At.Time)+": "+drain.Reason, ": ")
			problems = append(problems, problem("offer/"+name, "The offer "+name+" has a drain", message, h.command("host drain %s --cancel", name)))
		}
	}
	return problems
}

// keptProblems describes all kept disks in one problem, because every deleted guest can leave a disk.
func (h *hub) keptProblems() []Problem {
	var count int
	var first *client.KeptDisk
	for i := range h.kept {
		if disk := &h.kept[i]; disk.KeptUntil.After(h.Clock.Now()) {
			if count++; first == nil || disk.KeptUntil.Before(first.KeptUntil) {
				first = disk
			}
		}
	}
	if count == 0 {
		return nil
	}
	name := "an ended guest"
	deployment, contract, _ := first.LastUse(slices.AppendSeq(slices.Clone(h.deleted), maps.Values(h.deployments)))
	if safeWord.MatchString(deployment) && safeWord.MatchString(contract) {
		name = "the ended guest " + strings.TrimSuffix(deployment+"/"+contract, "/"+client.GuestContract)
	}
	title, message := "A host keeps the disk of "+name, "You can bring the guest back until "
	if count > 1 {
		title, message = fmt.Sprintf("Hosts keep the disks of %d ended guests", count), "You can bring the guests back. The disk of "+name+" is deleted first, at "
	}
	return []Problem{problem("kept", title, message+timeText(first.KeptUntil)+".", h.command("undelete"))}
}
