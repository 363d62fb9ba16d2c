package kubectlinfra

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/util/jsonpath"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// sshEndpoint is the name of the endpoint that every guest has.
const sshEndpoint = "ssh"

// guestPrinter prints the output of `kubectl infra list`.
type guestPrinter struct {
	*listOptions
	identities *client.Identities
	// template is set for the formats jsonpath and go-template.
	template interface {
		Execute(w io.Writer, data any) error
	}
	// shown contains the guests that a watch has printed last.
	shown map[string]client.GuestSummary
	// widths keeps the columns of a watch aligned. It is nil until the first row is printed.
	widths map[int]int
	// backups is true once a guest with data has been printed. The table then has the column LAST BACKUP.
	backups bool
}

func newGuestPrinter(o *listOptions, identities *client.Identities) (*guestPrinter, error) {
	p := &guestPrinter{listOptions: o, identities: identities}
	var err error
	switch format, text, _ := strings.Cut(o.output, "="); {
	case format == "jsonpath" && text != "":
		path := jsonpath.New("output").AllowMissingKeys(true)
		p.template, err = path, path.Parse(text)
	case format == "go-template" && text != "":
		p.template, err = template.New("output").Parse(text)
	case !slices.Contains([]string{"", "wide", "name", "json", "yaml"}, o.output):
		return nil, fmt.Errorf("unable to match a printer suitable for the output format %q, allowed formats are: "+
			"go-template=TEMPLATE,json,jsonpath=TEMPLATE,name,wide,yaml", o.output)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid template in --output %q: %w", o.output, err)
	}
	return p, nil
}

func (p *guestPrinter) isTable() bool { return p.output == "" || p.output == "wide" }

// printAll prints a list of guests.
func (p *guestPrinter) printAll(ctx context.Context, guests []client.GuestSummary) error {
	if p.output == "name" {
		for i := range guests {
			if _, err := fmt.Fprintln(p.Out, guests[i].Name); err != nil {
				return err
			}
		}
		return nil
	}
	rows := make([]*client.GuestSummary, len(guests))
	for i := range guests {
		rows[i] = &guests[i]
	}
	client.AddHandles(ctx, p.identities, rows)
	switch {
	case p.isTable():
		return p.printRows(guests)
	case !p.watch:
		return p.printValue(map[string]any{"items": guests})
	}
	for i := range guests { // Like kubectl, a watch prints one document for each item.
		if p.output == "yaml" {
			fmt.Fprintln(p.Out, "---")
		}
		if err := p.printValue(guests[i]); err != nil {
			return err
		}
	}
	return nil
}

// printChanges prints the guests that have appeared, changed or disappeared since the last call.
func (p *guestPrinter) printChanges(ctx context.Context, guests []client.GuestSummary) error {
	var changed []client.GuestSummary
	current := make(map[string]client.GuestSummary, len(guests))
	for _, g := range guests {
		key := g.Kind + "/" + g.Deployment + "/" + g.Contract
		current[key] = g
		before := p.shown[key]
		if p.output == "" { // The default table does not show the message.
			before.Message = g.Message
		}
		if !equality.Semantic.DeepEqual(before, g) {
			changed = append(changed, g)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(p.shown)) {
		if _, exists := current[key]; !exists {
			g := p.shown[key]
			g.State, g.Message, g.Endpoints, g.Price, g.EndsAt = client.StateDeleted, "", nil, "", nil
			changed = append(changed, g)
		}
	}
	p.shown = current
	return p.printAll(ctx, changed)
}

func (p *guestPrinter) printValue(value any) error {
	if p.template == nil {
		return p.encode(value, p.output)
	}
	text, err := json.Marshal(value) // Templates use the names of the JSON fields.
	if err != nil {
		return err
	}
	var fields any
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	return p.template.Execute(p.Out, fields)
}

func (p *guestPrinter) printRows(guests []client.GuestSummary) error {
	if len(guests) == 0 {
		return nil
	}
	var rows [][]string
	if !p.backups && slices.ContainsFunc(guests, func(g client.GuestSummary) bool { return g.Backup != nil }) {
		p.backups, p.widths = true, nil // A watch prints the new header.
	}
	if p.widths == nil {
		p.widths = map[int]int{}
		if !p.noHeaders {
			head := []string{"NAME", "STATE", "HOST", "SIZE", "ADDRESS", "PRICE", "TIME LEFT"}
			if p.backups {
				head = append(head, "LAST BACKUP")
			}
			if p.output == "wide" {
				head = append(head, "AGE", "KIND", "IMAGE", "PORTS", "PLATFORM", "MESSAGE")
			}
			rows = append(rows, head)
		}
	}
	for i := range guests {
		rows = append(rows, p.cells(&guests[i]))
	}
	for _, row := range rows {
		for i := range row {
			row[i] = printable.Line(row[i])
			p.widths[i] = max(p.widths[i], utf8.RuneCountInString(row[i]))
			row[i] = fmt.Sprintf("%-*s", p.widths[i], row[i])
		}
	}
	return table(p.Out, rows)
}

func (p *guestPrinter) cells(g *client.GuestSummary) []string {
	now := p.Clock.Now()
	address, left := none, none
	var ports []string
	for _, e := range g.Endpoints {
		if e.Name == sshEndpoint {
			address = addressCell(e)
		} else {
			ports = append(ports, e.Name+"="+addressCell(e))
		}
	}
	if g.EndsAt != nil {
		left = duration.HumanDuration(max(g.EndsAt.Sub(now), 0))
	}
	cells := []string{
		g.Name, string(g.State), cmp.Or(g.HostHandle, printable.Truncate(g.Host, 100), none),
		sizeCell(g.Resources.CPU, g.Resources.Memory, g.Resources.Storage), address, cmp.Or(g.Price, none), left,
	}
	if p.backups {
		cells = append(cells, backupCell(now, g.Backup))
	}
	if p.output != "wide" {
		return cells
	}
	return append(cells, duration.HumanDuration(max(now.Sub(g.CreatedAt.Time), 0)), g.Kind, cmp.Or(printable.Truncate(g.Image, 60), "default"),
		cmp.Or(strings.Join(ports, ","), none), cmp.Or(g.Platform.String(), unknownCell), printable.Truncate(g.Message, 1024))
}

func backupCell(now time.Time, b *client.BackupSummary) string {
	if b == nil {
		return none
	}
	cell := "never"
	if b.Time != nil {
		cell = agoCell(now, b.Time.Time)
	}
	if b.Inconsistent && b.Reason == "" {
		return cell + " (inconsistent)"
	}
	if b.Reason != "" {
		cell += " (" + b.Reason + ")"
	}
	return cell
}

func addressCell(e v1alpha1.ContractEndpoint) string {
	return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))
}
