package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
)

// maxUndeleteActions limits the buttons in the note about kept disks.
const maxUndeleteActions = 12

// undeleteActions returns a button for the newest disk of each contract that has a tombstone.
func (h *hub) undeleteActions() (actions []Action) {
	for _, disk := range h.kept {
		t := disk.Tombstone
		key := client.Infras.Short + "/" + t.Name + "/" + t.Contract
		usable := t.Name != "" && disk.KeptUntil.After(h.Clock.Now()) && safeWord.MatchString(disk.Key)
		if usable && len(actions) < maxUndeleteActions && !slices.ContainsFunc(actions, func(a Action) bool { return a.Key == key }) {
			actions = append(actions, h.undeleteAction(t.Name, t.Contract, disk.Key))
		}
	}
	return actions
}

func (o *Options) undeleteAction(name, contract, award string) Action {
	return Action{
		Verb: "undelete", Label: "Undelete " + strings.TrimSuffix(name+"/"+contract, "/"+client.GuestContract),
		Key: client.Infras.Short + "/" + name + "/" + contract, Value: award, Command: o.command("undelete %s %s --award %s", name, contract, award),
		Warning: "This starts the guest from its kept disk, at the host's current price. Deleted share links do not return.",
	}
}

func (s *Server) undelete(ctx context.Context, r *ActionRequest) (*Result, error) {
	ref, err := client.ParseReference(r.Key, client.Infras, client.Infras)
	if err != nil || ref.Contract == "" || r.Value == "" {
		return nil, failf(http.StatusUnprocessableEntity, "the key %.100q and the value %.100q do not name a contract and an award: reload the page", r.Key, r.Value)
	}
	var messages strings.Builder
	_, _, err = undelete.Run(ctx, s.opts.Client, undelete.Options{
		Target: ref.Target, Contract: ref.Contract, Award: r.Value, NoWait: true, Messages: &messages, Clock: s.opts.Clock,
	})
	for line := range strings.Lines(messages.String()) {
		warn(ctx, strings.TrimSpace(strings.TrimPrefix(line, "Warning:")))
	}
	return &Result{Message: text("The return of " + ref.Name + " was requested.")}, afterWrite(err)
}
