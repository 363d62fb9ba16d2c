package console

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var errReplaced = failf(http.StatusConflict, "the guest was deleted, or another guest has taken its name, so nothing was changed: check the list of guests")

// guest is one contract of a deployment. Its objects can be shared, so they must not be modified.
type guest struct {
	client.GuestSummary
	d *client.Deployment
	// cc is nil if the contract has no ComputeContract, or if the user cannot list it.
	cc *v1alpha1.ComputeContract
}

func (g *guest) key() string { return formatKey(g.d.Target, g.Contract) }

func (g *guest) declared() client.DeclaredGuest {
	return client.DeclaredGuest{Deployment: g.d, Contract: g.Contract}
}

// guestsOf returns the guests of a deployment. The caller must hold the lock.
func (h *hub) guestsOf(d *client.Deployment) (guests []*guest) {
	shadowed := d.Kind != client.Infras && h.deployments[client.Target{Kind: client.Infras, Name: d.Name}] != nil
	for _, summary := range client.Summarize(d, shadowed, h.contracts) {
		g := &guest{GuestSummary: summary, d: d}
		for _, r := range d.Status.Requests {
			if cc := h.contracts[r.ComputeContract]; r.Contract == g.Contract && cc != nil && cc.UID == r.UID {
				g.cc = cc
			}
		}
		guests = append(guests, g)
	}
	return guests
}

// formatKey returns GuestRow.Key.
func formatKey(t client.Target, contract string) string {
	return t.Kind.Short + "/" + t.Name + "/" + contract
}

// parseKey parses GuestRow.Key.
func parseKey(key string) (t client.Target, contract string, err error) {
	kind, rest, _ := strings.Cut(key, "/")
	t.Name, contract, _ = strings.Cut(rest, "/")
	t.Kind = map[string]*client.Kind{client.Infras.Short: client.Infras, client.EphemeralInfras.Short: client.EphemeralInfras}[kind]
	if t.Kind == nil || contract == "" || len(validation.IsDNS1123Subdomain(t.Name)) > 0 {
		return t, "", failf(http.StatusBadRequest, "invalid key %.100q: use KIND/DEPLOYMENT/CONTRACT", key)
	}
	return t, contract, nil
}

// find returns a guest if its deployment has the UID. If d is nil, find uses the mirrored deployment.
func (h *hub) find(d *client.Deployment, key, uid string) (*guest, error) {
	t, contract, err := parseKey(key)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if d = cmp.Or(d, h.deployments[t]); d != nil && string(d.Meta.UID) == uid {
		for _, g := range h.guestsOf(d) {
			if g.Contract == contract {
				return g, nil
			}
		}
	}
	return nil, errReplaced
}

// read is like hub.find, but reads the deployment from the API server.
func (s *Server) read(ctx context.Context, key, uid string) (*guest, error) {
	t, _, err := parseKey(key)
	if err != nil {
		return nil, err
	}
	d, err := s.opts.Client.FailFast().Deployment(ctx, t)
	switch {
	case client.IsAbsent(err):
		return nil, errReplaced
	case err != nil:
		return nil, err
	}
	return s.hub.find(d, key, uid)
}

func (s *Server) readQuery(ctx context.Context, r *http.Request) (*guest, error) {
	return s.read(ctx, r.URL.Query().Get("key"), r.URL.Query().Get("uid"))
}

func tone(state client.GuestState) string {
	switch state {
	case client.StateRunning, client.StateChanged:
		return "good"
	case client.StateRequesting, client.StateStarting, client.StateRestoring, client.StateMoving, client.StateStopping, client.StateEnding:
		return "busy"
	case client.StateStaged, client.StateStopped, client.StateEnded, client.StateComplete, client.StateElsewhere:
		return "idle"
	}
	return "bad"
}

func (h *hub) newRow(g *guest) GuestRow {
	stopped := slices.ContainsFunc(g.d.Status.Guests, func(s v1alpha1.ContractGuest) bool { return s.Contract == g.Contract && s.StopReason != "" })
	row := GuestRow{
		Key: g.key(), UID: string(g.d.Meta.UID), Revision: fmt.Sprintf("%d/%s", h.epoch, g.d.Meta.ResourceVersion),
		Group: g.d.Name, Name: text(g.Name), State: string(g.State), Tone: tone(g.State), Message: text(g.Message), Host: text(h.account(g.Host)),
		Size: text(sizeText(g.Resources.CPU, g.Resources.Memory, g.Resources.Storage)), Price: text(g.Price), Power: h.power(g),
		CreatedAt: g.CreatedAt.UTC().Format(time.RFC3339), Links: h.routeLinks(g), Description: text(g.d.Spec.Description),
		Reachable: g.d.HasGuest(g.Contract) && !stopped && g.State != client.StateStopped && g.State != client.StateElsewhere,
	}
	if strings.HasPrefix(g.Name, g.d.Arg()) && g.d.Kind != client.Infras {
		row.Group = g.d.Arg()
	}
	if c := g.d.Declared(g.Contract); g.State == client.StateStopped && c != nil && c.PowerState == v1alpha1.PowerStopped {
		row.Message = "" // The message only names the command for the Start button.
	}
	if g.cc != nil {
		row.Revision += "/" + g.cc.ResourceVersion
	}
	if g.EndsAt != nil {
		row.EndsAt = g.EndsAt.UTC().Format(time.RFC3339)
	}
	return row
}

// power returns Request, Start or Stop. It returns nil if the user cannot change the guest's power now.
func (h *hub) power(g *guest) *Action {
	contract := g.d.Declared(g.Contract)
	switch {
	case contract == nil || g.d.Meta.DeletionTimestamp != nil:
		return nil
	case contract.State == v1alpha1.ContractStaged && g.State == client.StateStaged:
		return new(h.requestAction(g))
	case contract.State != v1alpha1.ContractRequested || !g.d.HasGuest(g.Contract), g.State == client.StateSuspended, g.State == client.StateElsewhere:
		return nil
	case provision.Start(g.d, contract) != nil:
		return new(h.action(g, "start", ""))
	}
	return new(h.action(g, "stop", ""))
}

// guestDetail uses only the mirror, so the overview stays available during an outage.
func (s *Server) guestDetail(r *http.Request) (*GuestDetail, error) {
	h := s.hub
	g, err := h.find(nil, r.URL.Query().Get("key"), r.URL.Query().Get("uid"))
	if err != nil {
		return nil, err
	}
	ports := s.ports.of(g)
	h.mu.Lock()
	defer h.mu.Unlock()
	unusual, healthy := conditionTables(g)
	detail := &GuestDetail{
		Progress: fault.Steps[g.Status.Step], Tables: []Table{h.details(g), endpoints(g), h.bids(g), unusual, h.shareLinks(g)},
		Healthy: healthy, Links: append(h.routeLinks(g), ports...),
		SSHCommand: h.command("ssh %s", g.Name), LogCommand: h.command("logs -f %s", g.Name),
	}
	row := h.newRow(g)
	if row.Power != nil {
		detail.Actions = append(detail.Actions, *row.Power)
	}
	if row.Power != nil && row.Power.Verb == "stop" {
		detail.Actions = append(detail.Actions, h.action(g, "restart", ""))
	}
	if row.Reachable {
		detail.Actions = append(detail.Actions, h.action(g, "open", ""))
	}
	if g.d.Meta.DeletionTimestamp == nil && g.d.Declared(g.Contract) != nil {
		detail.Actions = append(detail.Actions, h.action(g, "expose", ""), h.action(g, "delete", ""))
	}
	return detail, nil
}

func (h *hub) details(g *guest) Table {
	t := Table{Title: "Details", Columns: []string{"Property", "Value"}}
	record, ends, backup := "Private", "", ""
	if !g.Private {
		record = "Public"
	}
	if g.EndsAt != nil {
		ends = timeText(g.EndsAt.Time)
	}
	if g.Backup != nil && g.Backup.Time != nil {
		backup = timeText(g.Backup.Time.Time)
	}
	data := "None, so the guest has no backups"
	if g.d.HasData(g.Contract) {
		data = strings.Join(g.d.Declared(g.Contract).Data.Paths, ", ")
	}
	for _, row := range [][2]string{
		{"Deployment", g.d.Kind.Name + " " + g.d.Name}, {"Description", g.d.Spec.Description},
		{"Host", h.account(g.Host)}, {"Image", g.Image}, {"Platform", g.Platform.String()},
		{"Requested size", sizeText(g.Resources.CPU, g.Resources.Memory, g.Resources.Storage)}, {"Price", g.Price}, {"Visibility", record},
		{"Created", timeText(g.CreatedAt.Time)}, {"Deadline", ends}, {"Checks", checksText(g)}, {"Data", data}, {"Last backup", backup},
	} {
		if row[1] != "" {
			t.add(row[0], nil, row[:]...)
		}
	}
	return t
}

func checksText(g *guest) string {
	switch {
	case g.cc == nil || len(g.cc.Spec.Checks) == 0:
		return ""
	case compute.Health(g.cc).Status == metav1.ConditionTrue:
		return fmt.Sprintf("%d passing", len(g.cc.Spec.Checks))
	}
	return "Not passing"
}

func endpoints(g *guest) Table {
	t := Table{Title: "Endpoints", Columns: []string{"Name", "Address"}, Empty: "The guest has no endpoints."}
	for i, e := range g.Endpoints {
		t.add(strconv.Itoa(i), nil, e.Name, net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port))))
	}
	return t
}

func (h *hub) bids(g *guest) Table {
	t := Table{Title: "Bids", Columns: []string{"Host", "Price", "Outcome"}, Empty: "No bids are known."}
	if g.cc == nil || g.cc.Status.Attempt == nil {
		return t
	}
	for i, b := range g.cc.Status.Attempt.Bids {
		if b.Price == "0" {
			b.Price = "free"
		}
		t.add(strconv.Itoa(i), nil, h.account(b.Bidder), b.Price, cmp.Or(b.Lost, "Accepted"))
	}
	return t
}

// normallyFalse lists the conditions that are False for a healthy guest.
var normallyFalse = []string{
	v1alpha1.ConditionSyncConflict, v1alpha1.ConditionStatusContested, v1alpha1.ConditionExpiredAtFirstSight, v1alpha1.ConditionEnding,
	v1alpha1.ConditionMoving, v1alpha1.ConditionGuestStopped, v1alpha1.ConditionRecordEnded, v1alpha1.ConditionOnHold, v1alpha1.ConditionDiverged,
}

func conditionTables(g *guest) (unusual, healthy Table) {
	columns := []string{"Object", "Type", "Status", "Reason", "Message"}
	unusual, healthy = Table{Title: "Conditions", Columns: columns}, Table{Title: "Healthy conditions", Columns: columns}
	add := func(object string, conditions []metav1.Condition) {
		for _, c := range conditions {
			t, normal := &unusual, metav1.ConditionTrue
			if slices.Contains(normallyFalse, c.Type) {
				normal = metav1.ConditionFalse
			}
			if c.Status == normal {
				t = &healthy
			}
			t.add(object+"/"+c.Type, nil, object, c.Type, string(c.Status), c.Reason, c.Message)
		}
	}
	if add("Deployment", g.d.Status.Conditions); g.cc != nil {
		add("Guest", g.cc.Status.Conditions)
	}
	return unusual, healthy
}
