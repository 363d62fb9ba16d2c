package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// values returns shallow copies of objects, ordered by name.
func values[T any](objects map[string]*T) (list []T) {
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		list = append(list, *objects[name])
	}
	return list
}

func (h *hub) newHosting() *Hosting {
	screen := &Hosting{Shown: len(h.offers) > 0, Command: h.command("host")}
	if !screen.Shown {
		return screen
	}
	offers := values(h.offers)
	host := hostadmin.SummarizeHost(offers, values(h.hosted))
	capacity := Table{Title: "Capacity", Columns: []string{"Offer", "State", "Guests", "CPU", "Memory", "Storage"}}
	conditions := Table{Title: "Conditions", Columns: []string{"Offer", "Type", "Status", "Reason", "Message"}, Empty: "No offer is published yet. Check that the bidder is running."}
	guests := Table{Title: "Guests by tenant", Columns: []string{"Tenant", "Name", "State", "Size", "Age", "Ends", "Note"}, Empty: "You host no guests."}
	source := h.sources[client.ManagedDeployments]
	if err := cmp.Or(source.err, h.sources[client.ComputeOffers].err); err != nil {
		screen.Message = explain(err).Message
	}
	unknown := source.err != nil || !source.answered
	if unknown {
		guests.Empty = "The hosted guests are not known."
	}
	for i := range offers {
		o := &host.Offers[i]
		usage := o.Usage()
		for j := 0; unknown && j < len(usage); j++ {
			usage[j] = "unknown"
		}
		capacity.add(o.Name, nil, append([]string{o.Name, o.State}, usage...)...)
		for _, c := range offers[i].Status.Conditions {
			conditions.add(o.Name+"/"+c.Type, nil, o.Name, c.Type, string(c.Status), c.Reason, c.Message)
		}
	}
	slices.SortStableFunc(host.Guests, func(a, b hostadmin.HostedGuest) int { return cmp.Compare(h.account(a.Tenant), h.account(b.Tenant)) })
	for i := range host.Guests {
		g, ends := &host.Guests[i], ""
		if g.EndsAt != nil {
			ends = timeText(g.EndsAt.Time)
		}
		name, age := g.Name, duration.ShortHumanDuration(max(h.Clock.Since(g.CreatedAt.Time), 0))
		if g.Offer != "" { // A rented guest has a generated name, and the commands accept a prefix of it.
			name = name[:min(len(name), 8)]
		}
		note := cmp.Or(g.Remedy, g.Problem)
		actions := []Action{{
			Verb: "suspend", Label: "Suspend", Key: g.Name, UID: g.UID(), Command: h.command("host suspend %s --reason TEXT", g.Name), Input: "Reason",
			Title:   text("Suspend " + name + " of " + h.account(g.Tenant)),
			Warning: "This stops the guest and keeps its disk. The tenant cannot start it until you resume it. The reason is public.",
		}}
		switch {
		case g.Deleting():
			actions = nil
		case g.Suspension != nil:
			note = "Suspended: " + g.Suspension.Reason
			actions = []Action{{Verb: "resume", Label: "Resume", Key: g.Name, UID: g.UID(), Command: h.command("host resume %s", g.Name)}}
		}
		guests.add(g.Name, actions, h.account(g.Tenant), name, g.State, sizeText(g.Size.CPU, g.Size.Memory, g.Size.Storage), age, ends, note)
	}
	screen.Tables = []Table{capacity, conditions, guests}
	return screen
}

// suspend suspends or resumes a hosted guest.
func (s *Server) suspend(ctx context.Context, r *ActionRequest, suspended bool) (*Result, error) {
	result := &Result{Message: "The guest was resumed.", Command: s.opts.command("host resume %s", r.Key)}
	var suspension *hosting.Suspension
	if suspended {
		suspension = &hosting.Suspension{Reason: strings.TrimSpace(r.Value)}
		result = &Result{Message: "The guest was suspended.", Command: s.opts.command("host suspend %s --reason TEXT", r.Key)}
		if suspension.Reason == "" {
			return nil, failf(http.StatusUnprocessableEntity, "the reason is required: tell the tenant why the guest is suspended, in words that can be public")
		}
	}
	host, err := hostadmin.ReadHost(ctx, s.opts.Client)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(host.Guests, func(g hostadmin.HostedGuest) bool { return g.Name == r.Key && g.UID() == r.UID })
	if i < 0 {
		return nil, errReplaced
	}
	if !suspended && host.Guests[i].StoppedByTenant() {
		warn(ctx, "the guest stays stopped until its tenant starts it")
	}
	return result, afterWrite(hostadmin.Suspend(ctx, s.opts.Client, &host.Guests[i], suspension))
}
