package kubectlinfra

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// maxRemedyLength limits the explanation of a guest's problem.
const maxRemedyLength = 600

// printHost prints the tables of `kubectl infra host`. It then explains the guests' problems, and
// the offers' drains and problems.
func printHost(s Streams, h *hostadmin.Host, wide bool) error {
	now := s.Clock.Now()
	if len(h.Guests) == 0 {
		fmt.Fprintln(s.Err, "No hosted guests found.")
	}
	separator := ""
	for _, rows := range [][][]string{hostedGuestRows(h, now, wide), hostedDiskRows(h, now), hostOfferRows(h)} {
		if len(rows) == 1 { // The table has only its header.
			continue
		}
		fmt.Fprint(s.Out, separator)
		if err := table(s.Out, rows); err != nil {
			return err
		}
		separator = "\n"
	}
	explained := map[string]bool{}
	for i := range h.Guests {
		if g := &h.Guests[i]; g.Remedy != "" && !explained[g.Problem] {
			explained[g.Problem] = true
			fmt.Fprintf(s.hints(), "\n%s: %s\n", quote(g.Problem), printable.Excerpt(g.Remedy, maxRemedyLength))
		}
	}
	for i := range h.Offers {
		for _, note := range offerNotes(&h.Offers[i], now) {
			fmt.Fprintf(s.hints(), "\nOffer %s %s\n", h.Offers[i].Name, printable.Line(note))
		}
	}
	if len(h.Offers) == 0 {
		fmt.Fprintf(s.Err, "This installation has no offer. To offer guests, %s.\n", hostadmin.HowToOffer)
	}
	return nil
}

// hostedGuestRows omits the columns that would be the same or empty in every row, unless wide is true.
func hostedGuestRows(h *hostadmin.Host, now time.Time, wide bool) [][]string {
	row := func(cells []string, offer, did, note string) []string {
		if wide || len(h.Offers) > 1 {
			cells = append(cells, offer)
		}
		if wide {
			cells = append(cells, did)
		}
		return append(cells, note)
	}
	header := ""
	var rows [][]string
	for i := range h.Guests {
		g := &h.Guests[i]
		size, used, note := sizeCell(g.Size.CPU, g.Size.Memory, g.Size.Storage), unknownCell, guestNote(g, now)
		if g.Count > 1 {
			size += fmt.Sprintf(" (%d guests)", g.Count)
		}
		if g.DiskUsage != nil {
			used = units.FormatSize(g.DiskUsage.Value())
		}
		if note != "" {
			header = "NOTE"
		}
		age := duration.HumanDuration(max(now.Sub(g.CreatedAt.Time), 0))
		rows = append(rows, row([]string{quote(g.Account()), g.Name, g.State, size, used, age}, cmp.Or(g.Offer, none), quote(g.Tenant), note))
	}
	return slices.Insert(rows, 0, row([]string{"TENANT", "NAME", "STATE", "SIZE", "DISK USED", "AGE"}, "OFFER", "DID", header))
}

// guestNote describes a guest's problem, suspension and scheduled end.
func guestNote(g *hostadmin.HostedGuest, now time.Time) string {
	var notes []string
	if g.Problem != "" {
		notes = append(notes, g.Problem)
	}
	if g.Suspension != nil {
		notes = append(notes, "suspended: "+g.Suspension.Reason)
	}
	if g.EndsAt != nil && !g.Deleting() {
		note := "ends " + relativeTime(now, g.EndsAt.Time)
		if g.Eviction != nil && g.Eviction.At.Equal(g.EndsAt) {
			note = withReason("evicted, "+note, g.Eviction.Reason)
		}
		notes = append(notes, note)
	}
	return strings.Join(notes, "; ")
}

func hostedDiskRows(h *hostadmin.Host, now time.Time) [][]string {
	rows := [][]string{{"TENANT", "KEPT DISK", "SIZE", "DISK USED", "KEPT UNTIL"}}
	for _, d := range h.KeptDisks {
		used := unknownCell
		if d.UsedBytes > 0 {
			const mebibyte = 1 << 20
			used = units.FormatSize((d.UsedBytes + mebibyte - 1) / mebibyte * mebibyte)
		}
		rows = append(rows, []string{
			quote(cmp.Or(d.Handle, d.Tenant)), d.Name, sizeCell(d.Size.CPU, d.Size.Memory, d.Size.Storage), used, keptUntilCell(now, d.KeptUntil.Time),
		})
	}
	return rows
}

func hostOfferRows(h *hostadmin.Host) [][]string {
	rows := [][]string{{"OFFER", "STATE", "GUESTS", "CPU", "MEMORY", "STORAGE"}}
	for i := range h.Offers {
		o := &h.Offers[i]
		rows = append(rows, append([]string{o.Name, o.State}, o.Usage()...))
	}
	return rows
}

// offerNotes returns the predicates of sentences whose subject is the offer.
func offerNotes(o *hostadmin.HostOffer, now time.Time) (notes []string) {
	if o.Drain != nil {
		note := "accepts no new guests, because it has a drain at " + absoluteTime(now, o.Drain.At.Time)
		notes = append(notes, withReason(note, o.Drain.Reason))
	}
	for _, p := range o.Problems {
		notes = append(notes, withReason("reports "+p.Reason, p.Message))
	}
	return notes
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// relativeTime returns a text such as "in 3h". It returns "now" for a time that has passed.
func relativeTime(now, at time.Time) string {
	left := at.Sub(now).Round(time.Second)
	if left <= 0 {
		return "now"
	}
	if left > 10*time.Minute { // HumanDuration rounds down, and would show a notice of 24h as 23h.
		left = left.Round(time.Minute)
	}
	return "in " + duration.HumanDuration(left)
}

// absoluteTime returns a text such as "2030-01-31T22:00:00Z (in 3h)".
func absoluteTime(now, at time.Time) string {
	distance := relativeTime(now, at)
	if now.Sub(at) > time.Minute {
		distance = agoCell(now, at)
	}
	return fmt.Sprintf("%s (%s)", at.UTC().Format(time.RFC3339), distance)
}
