package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
	"socialweb.computer/infra-apiserver/internal/console/web"
)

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
	}
	s.Account = text(strings.Join(accounts, ", "))
	s.Problems, s.Notes = h.problems, slices.Concat(h.notes, h.drainNotes(), h.keptNotes())
	return s
}

func (h *hub) drainNotes() (notes []Problem) {
	for _, name := range slices.Sorted(maps.Keys(h.offers)) {
		if drain := h.offers[name].Spec.Drain; drain != nil {
			message := strings.TrimSuffix("It accepts no new guests, and its guests end at "+timeText(drain.At.Time)+": "+drain.Reason, ": ")
			notes = append(notes, callout("offer/"+name, "The offer "+name+" has a drain", message, h.command("host drain %s --cancel", name)))
		}
	}
	return notes
}

// keptNotes describes all kept disks in one note, because every deleted guest can leave a disk.
func (h *hub) keptNotes() []Problem {
	var count int
	var first *undelete.KeptDisk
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
	note := callout("kept", title, message+timeText(first.KeptUntil)+".", h.command("undelete"))
	note.Actions = h.undeleteActions()
	return []Problem{note}
}
