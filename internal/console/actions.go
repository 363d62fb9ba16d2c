package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const fieldManager = "kubectl-infra"

// maxImages limits the suggested images of one host.
const maxImages = 64

// action describes a verb for a guest. It returns the zero value for an unknown verb. If the value
// is empty, the command has a placeholder.
func (o *Options) action(g *guest, verb, value string) Action {
	a := Action{Verb: verb, Key: g.key(), UID: string(g.d.Meta.UID), Value: value}
	name := text(g.Name)
	switch verb {
	case "request":
		a.Label, a.Command = "Request", o.command("request %s", g.Name)
	case "start":
		a.Label, a.Command = "Start", o.command("start %s", g.Name)
	case "stop":
		a.Label, a.Command = "Stop", o.command("stop %s", g.Name)
	case "restart":
		a.Label, a.Command = "Restart", o.command("restart %s", g.Name)
	case "backup":
		a.Label, a.Command = "Back up now", o.command("backup %s", g.Name)
	case "open":
		a.Label, a.Input, a.Command = "Open port", "Port", o.command("ssh %s -N -L %[2]s:localhost:%[2]s", g.Name, wordOr(value, "PORT"))
		a.Title = "Open a port of " + name
	case "close":
		a.Label = "Close"
	case "delete":
		a.Label, a.Confirm, a.Command = "Delete", name, o.command("delete %s", g.Name)
		a.Warning = "This deletes the guest. " + client.Fate(g.d, g.Contract, false)
	case "restore":
		a.Label, a.Confirm, a.Command = "Restore", name, o.command("restore %s --from %s", g.Name, wordOr(value, "ID"))
		a.Warning = "This replaces the guest with a guest that has the data of this backup. The old guest first takes a final backup. Its other files are not kept."
	case "move":
		a.Label, a.Input, a.Confirm, a.Command = "Move", "New host (handle or DID)", name, o.command("move %s --to %s", g.Name, wordOr(value, "HOST"))
		a.Warning = "This replaces the guest with a guest at another host. The contract declares no data, so the new guest has an empty disk."
		if g.d.HasData(g.Contract) {
			a.Warning = text("This replaces the guest with a guest at another host. Only the data in " + strings.Join(g.d.Declared(g.Contract).Data.Paths, ", ") +
				" is moved, and the user data runs again.")
		}
	case "abort":
		a.Label, a.Confirm, a.Command = "Abort the move or restore", name, o.command("move %s --abort", g.Name)
		a.Title = a.Label + " of " + name
		a.Warning = "This ends the new guest, whose writes are lost. The old guest continues."
	default:
		return o.routeAction(g, a)
	}
	if a.Title == "" && a.Confirm != "" {
		a.Title = a.Label + " " + name
	}
	return a
}

// act performs an action.
func (s *Server) act(request *http.Request, r *ActionRequest) (result *Result, err error) {
	ctx := request.Context()
	switch verb := request.PathValue("verb"); verb {
	case "suspend", "resume":
		result, err = s.suspend(ctx, r, verb == "suspend")
	default:
		result, err = s.actOnGuest(ctx, verb, r)
	}
	if err != nil {
		return nil, err
	}
	result.Warnings = warningsOf(ctx)
	return result, nil
}

func (s *Server) actOnGuest(ctx context.Context, verb string, r *ActionRequest) (*Result, error) {
	g, err := s.read(ctx, r.Key, r.UID)
	if err != nil {
		return nil, err
	}
	c, a := s.opts.Client, s.opts.action(g, verb, strings.TrimSpace(r.Value))
	if a.Verb == "" {
		return nil, failf(http.StatusNotFound, "the console has no action %.40q", verb)
	}
	if err := checkConfirmation(r, a.Confirm); err != nil {
		return nil, err
	}
	result := &Result{Command: a.Command}
	data := &client.DataOptions{
		Contracts: s.opts.Contracts, FieldManager: fieldManager, Report: func(client.Progress) {}, Warn: func(message string) { warn(ctx, message) },
		Confirm: func(context.Context, string) error { return nil }, // The user has typed the guest's name.
	}
	var outcome *client.DataResult
	// The notice stays after the action has finished, so its words must remain true.
	requested := func(noun string) string { return "The " + noun + " of " + g.Name + " was requested" }
	switch verb {
	case "request":
		result.Message, err = "A guest for "+g.Name+" was requested", s.request(ctx, g)
	case "start":
		result.Message, err = requested("start"), s.start(ctx, g, provision.Start)
	case "stop":
		result.Message, err = requested("stop"), s.editContract(ctx, g, provision.Stop)
	case "restart":
		result.Message, err = requested("restart"), s.start(ctx, g, provision.Restart)
	case "delete":
		result.Message, err = requested("deletion"), provision.Delete(ctx, c, &provision.Deletion{Deployment: g.d, Contracts: []string{g.Contract}}, false)
	case "backup":
		result.Message = requested("backup")
		_, err = guestdata.Backup(ctx, c, g.declared(), false, data)
	case "restore":
		result.Message = requested("restore")
		outcome, err = guestdata.Restore(ctx, c, g.declared(), a.Value, data)
	case "abort":
		result.Message = "The return to the old guest of " + g.Name + " was requested"
		outcome, err = guestdata.AbortMove(ctx, c, g.declared(), data)
	case "move":
		dids, failed := s.opts.Identities().ResolveAccounts(ctx, []string{a.Value})
		if failed != nil {
			return nil, failf(http.StatusUnprocessableEntity, "invalid host %v", failed)
		}
		result.Message = requested("move")
		outcome, err = guestdata.Move(ctx, c, g.declared(), dids[0], data)
	case "open":
		result.Message = "This address leads to port " + a.Value + " of " + g.Name + " until you close the port or the console"
		if result.URL, err = s.ports.open(ctx, g, a.Value); err != nil {
			return nil, err
		}
	case "close":
		result.Message = "The console no longer forwards port " + a.Value + " of " + g.Name
		s.ports.close(g, a.Value)
	default:
		return s.actOnRoute(ctx, g, a, r.Fields)
	}
	if err != nil && explain(err).status == http.StatusUnprocessableEntity {
		if _, now := s.read(ctx, r.Key, r.UID); errors.Is(now, errReplaced) { // The deployment was replaced during the action.
			return nil, now
		}
	}
	if outcome != nil && !outcome.Changed {
		result.Message = g.Name + " required no change"
	}
	result.Message = text(result.Message + ".")
	return result, afterWrite(err)
}

// checkConfirmation returns an error unless the user has typed a name. An empty name requires no confirmation.
func checkConfirmation(r *ActionRequest, name string) error {
	if name != "" && strings.TrimSpace(r.Confirm) != name {
		return failf(http.StatusUnprocessableEntity, "nothing was changed: to confirm, type the guest's name, %s", name)
	}
	return nil
}

func (s *Server) request(ctx context.Context, g *guest) error {
	if err := provision.CheckRequestable(ctx, s.opts.Client, g.d, []string{g.Contract}); err != nil {
		return fmt.Errorf("nothing was requested: %w", err)
	}
	return s.editContract(ctx, g, provision.SetState(v1alpha1.ContractRequested))
}

// start is like editContract, for an edit that has no effect without a guest.
func (s *Server) start(ctx context.Context, g *guest, edit provision.ContractEdit) error {
	if err := provision.CheckStartable(g.d, g.Contract); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return s.editContract(ctx, g, edit)
}

func (s *Server) editContract(ctx context.Context, g *guest, edit provision.ContractEdit) error {
	_, err := provision.ChangeContracts(ctx, s.opts.Client, g.d.Target, &provision.ContractChange{
		Edit: edit, Contracts: []string{g.Contract}, FieldManager: fieldManager,
		Confirm: func(_ context.Context, d *client.Deployment, _ []string) error {
			if d.Meta.UID != g.d.Meta.UID {
				return errReplaced
			}
			return nil
		},
	})
	return err
}

func (s *Server) backups(r *http.Request) (*Backups, error) {
	ctx := r.Context()
	g, err := s.readQuery(ctx, r)
	if err != nil {
		return nil, err
	}
	b := &Backups{
		Table:   Table{Title: "Backups", Columns: []string{"ID", "Time", "Size", "Kind"}, Empty: "No backups are known."},
		Command: s.opts.command("backups %s", g.Name),
	}
	if g.d.HasData(g.Contract) {
		b.Actions = append(b.Actions, s.opts.action(g, "backup", ""))
	}
	if c := g.d.Declared(g.Contract); c != nil && (c.Data != nil || c.Replace == v1alpha1.ReplaceOnChange) {
		b.Actions = append(b.Actions, s.opts.action(g, "move", ""))
	}
	if g.State == client.StateMoving || g.State == client.StateMoveBlocked {
		b.Actions = append(b.Actions, s.opts.action(g, "abort", ""))
	}
	list, err := guestdata.Backups(ctx, s.opts.Contracts.FailFast(), g.declared())
	if err == nil && g.d.PhaseOf(g.Contract) != v1alpha1.ContractPhaseDeployed { // Only a guest keeps the status current.
		list, err = guestdata.StoredBackups(ctx, s.opts.Contracts.FailFast(), guestdata.RepositoryOf(g.declared()))
	}
	switch {
	case err != nil && explain(err).status != http.StatusUnprocessableEntity:
		return nil, err
	case err != nil: // The error explains how to set up backups.
		b.Table.Empty = text(err.Error())
		return b, nil
	case list.Problem != "":
		warn(ctx, list.Problem)
	}
	for _, item := range list.Items {
		kind := string(item.Kind)
		if item.Inconsistent {
			kind += ", inconsistent"
		}
		b.Table.add(item.ID, []Action{s.opts.action(g, "restore", view.ShortID(item.ID))},
			view.ShortID(item.ID), timeText(item.Time.Time), units.FormatSize(item.Size), kind)
	}
	b.Warnings = warningsOf(ctx)
	return b, nil
}

func (s *Server) offers(r *http.Request) (*Offers, error) {
	ctx, o := r.Context(), &s.opts
	var search offerings.OfferSearch
	if err := search.ReadCluster(ctx, o.Client, o.Contracts); client.IsRefused(err) {
		warn(ctx, "the hosts that this workspace has used are not shown: "+err.Error())
	} else if err != nil {
		return nil, err
	}
	var failure error
	if o.Directory != "" && !search.IsPrivate() {
		var more bool
		if more, failure = search.Discover(ctx, o.Directory, offerings.DefaultDirectoryLimit); more {
			warn(ctx, "the directory lists more hosts: to see them, run the command with --limit")
		}
	}
	listed, _, unread := search.Read(ctx, o.Identities())
	for _, err := range []error{failure, unread} {
		if err != nil && len(listed) == 0 {
			return nil, failf(http.StatusBadGateway, "the offers cannot be read: %v", err)
		}
		if err != nil {
			warn(ctx, "some offers cannot be read: "+err.Error())
		}
	}
	t := Table{Title: "Offers", Columns: []string{"Host", "Images", "Platform", "Largest", "Price", "Region", "Seen", "Kept", "Failed", "DID"}, Empty: "No host with an offer is known."}
	var images []Image
	for _, l := range listed {
		if f := l.Offer; f != nil {
			t.add(l.DID, nil, l.Name, f.Images, f.Platforms, f.LargestGuest, f.Price, f.Region, timeText(f.RefreshedAt), f.Kept, f.Failed, l.DID)
			for _, name := range f.ImageNames[:min(len(f.ImageNames), maxImages)] {
				if text(name) == name {
					images = append(images, Image{Name: name, Host: text(l.Name), DID: l.DID})
				}
			}
		}
	}
	return &Offers{Table: t, Images: images, Warnings: warningsOf(ctx), Command: o.command("offers")}, nil
}
