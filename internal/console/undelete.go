package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// undeleteTimeout allows for the final backup of a guest that an undelete replaces.
	undeleteTimeout = 15 * time.Minute
	undeleteWarning = "This starts the guest from its kept disk, at the host's current price. Deleted share links do not return."
)

// undeletes reports whether a ComputeContract has the disk of an award through an undelete, or is about to get it.
func undeletes(cc *v1alpha1.ComputeContract, award string) bool {
	if a := cc.Status.Attempt; a == nil || a.Undelete == nil || cc.Status.Phase.Finished() {
		return false
	}
	creator, _ := recovery.ParseKey(award)
	return string(creator) == cc.Status.AuthorityID
}

// updateKeptDisks recomputes the table of kept disks. It drops the disks that are being undeleted,
// because the API lists them until their new awards are published.
func (h *hub) updateKeptDisks(now time.Time) {
	for _, cc := range h.contracts {
		h.kept = slices.DeleteFunc(h.kept, func(d undelete.KeptDisk) bool { return undeletes(cc, d.Key) })
	}
	table := h.newKeptTable(now)
	if reflect.DeepEqual(table, h.keptTable) {
		return
	}
	h.epoch++
	for _, row := range slices.Concat(h.keptTable.Rows, table.Rows) { // The button Request depends on these rows.
		if t, _, err := parseKey(row.Actions[0].Key); err == nil {
			h.dirty.Insert(t.Name)
		}
	}
	h.keptTable = table
}

// requestAction returns the button Request. If the contract has a kept disk, the user must choose in a dialog.
func (h *hub) requestAction(g *guest) Action {
	a := h.action(g, "request", "")
	if !slices.ContainsFunc(h.keptTable.Rows, func(r Row) bool { return r.Actions[0].Key == a.Key }) {
		return a
	}
	disk := "an empty disk"
	if g.d.HasData(g.Contract) {
		disk = "a new disk, which has only the data of a backup"
	}
	a.Title = text("Request " + g.Name)
	a.Warning = "A host keeps the disk of an earlier guest. Request starts a guest with " + disk + ". To use the kept disk, choose Undelete."
	return a
}

// newKeptTable returns one row for each kept disk, newest first.
func (h *hub) newKeptTable(now time.Time) Table {
	table := Table{Title: "Kept disks", Columns: []string{"Guest", "Created", "Ended", "Kept until", "Host", "Size"}}
	deployments := slices.AppendSeq(slices.Clone(h.deleted), maps.Values(h.deployments))
	for i := range h.kept {
		disk := &h.kept[i]
		if !disk.KeptUntil.After(now) {
			continue
		}
		name, action := "Unknown", h.namelessUndeleteAction(disk.Key)
		deployment, contract, _ := disk.LastUseAmong(h.kept, deployments)
		if ref, err := client.ParseReference(deployment, client.Infras, client.Infras, client.EphemeralInfras); err == nil && contract != "" {
			name, action = keptName(ref.Target, contract), h.undeleteAction(ref.Target, contract, disk.Key)
		}
		size := ptr.Deref(disk.Contract.Resources, v1alpha1.ComputeResources{})
		table.add(disk.Key, []Action{action}, name, timeText(disk.DiskCreatedAt), timeText(disk.EndedAt), timeText(disk.KeptUntil),
			h.account(disk.Bidder), sizeText(size.CPU, size.Memory, size.Storage))
	}
	return table
}

// keptNotes introduces the table of kept disks.
func (h *hub) keptNotes() []Problem {
	rows := h.keptTable.Rows
	if len(rows) == 0 {
		return nil
	}
	title := "A host keeps the disk of an ended guest"
	if len(rows) > 1 {
		title = fmt.Sprintf("Hosts keep the disks of %d ended guests", len(rows))
	}
	return []Problem{callout("kept", title, "You can bring a guest back for as long as its disk is kept.", h.command("undelete"))}
}

// keptName names the guest that last used a disk.
func keptName(t client.Target, contract string) string {
	return strings.TrimSuffix(t.Arg()+"/"+contract, "/"+client.GuestContract)
}

// undeleteAction returns the button that gives a disk to a contract. If the contract has a guest or
// is requesting one, the user must confirm the end of that guest.
func (h *hub) undeleteAction(t client.Target, contract, award string) Action {
	a := Action{
		Verb: "undelete", Label: "Undelete", Title: text("Undelete " + keptName(t, contract)), Key: formatKey(t, contract), Value: award,
		Command: h.command("undelete %s %s --award %s", t.Arg(), contract, award), Warning: undeleteWarning,
	}
	g := h.guestAt(t, contract)
	if g == nil {
		return a
	}
	if c := g.d.Declared(contract); c != nil && c.State == v1alpha1.ContractRequested && !view.IsFinal(g.d.PhaseOf(contract)) {
		a.UID, a.Confirm = string(g.d.Meta.UID), text(g.Name)
		a.Command = h.command("undelete %s %s --award %s --replace", t.Arg(), contract, award)
		a.Warning += " The current guest ends first, and its host keeps its disk."
	}
	return a
}

// namelessUndeleteAction returns the button for the disk of a private deployment whose name is lost. It has no key.
func (o *Options) namelessUndeleteAction(award string) Action {
	return Action{
		Verb: "undelete", Label: "Undelete", Title: "Undelete a guest whose name is unknown", Value: award, Warning: undeleteWarning,
		Command: o.command("undelete NAME %s --award %s", client.GuestContract, award), Fields: []Field{{Name: "name", Label: "New name"}},
	}
}

func (s *Server) undelete(request *http.Request, r *ActionRequest) (*Result, error) {
	ctx := request.Context()
	o, err := s.undeleteOptions(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := s.checkNotUndeleted(ctx, o.Award); err != nil {
		return nil, err
	}
	var messages strings.Builder
	o.Messages = &messages
	if _, _, err := undelete.Run(ctx, s.opts.Client, o); err != nil {
		return nil, afterWrite(err)
	}
	for line := range strings.Lines(messages.String()) {
		if warning, ok := strings.CutPrefix(line, "Warning:"); ok {
			warn(ctx, strings.TrimSpace(warning))
		}
	}
	return &Result{Message: text("The return of " + keptName(o.Target, o.Contract) + " was requested."), Warnings: warningsOf(ctx)}, nil
}

// checkNotUndeleted refuses the button of an outdated row, which would do nothing, or end the guest that has just returned.
func (s *Server) checkNotUndeleted(ctx context.Context, award string) error {
	list, err := s.opts.Contracts.FailFast().API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range list.Items {
		if cc := &list.Items[i]; undeletes(cc, award) && !cc.Spec.Release {
			return failf(http.StatusConflict, "the disk has already been undeleted, so nothing was changed: check the list of guests")
		}
	}
	return nil
}

// undeleteOptions checks a request. It allows the end of a current guest only if the user has typed that guest's name.
func (s *Server) undeleteOptions(ctx context.Context, r *ActionRequest) (o undelete.Options, err error) {
	o = undelete.Options{Award: r.Value, NoWait: true, Clock: s.opts.Clock}
	switch name := r.Fields["name"]; {
	case r.Value == "":
		return o, failf(http.StatusUnprocessableEntity, "the request names no award: reload the page")
	case r.Key == "" && len(validation.IsDNS1123Label(name)) > 0:
		return o, failf(http.StatusUnprocessableEntity, "invalid name %.100q: use at most 63 lowercase letters, digits and hyphens", name)
	case r.Key == "":
		o.Target, o.Contract = client.Target{Kind: client.Infras, Name: name}, client.GuestContract
		return o, provision.CheckNameIsFree(ctx, s.opts.Client, name)
	case r.Confirm == "":
		o.Target, o.Contract, err = parseKey(r.Key)
		return o, err
	}
	g, err := s.read(ctx, r.Key, r.UID)
	if err != nil {
		return o, err
	}
	o.Target, o.Contract, o.Replace = g.d.Target, g.Contract, true
	return o, checkConfirmation(r, text(g.Name))
}
