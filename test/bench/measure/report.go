package measure

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// These are the titles of the sections. docs/benchmarks.md and test/bench/README.md refer to them.
const (
	Market      = "Between two installations"
	Accounts    = "Busy accounts"
	Machines    = "Virtual machines"
	Containers  = "Containers"
	AgainstPDS  = "Against the PDS"
	Deployments = "Deployments"
	Guests      = "Guests"
	Checks      = "Checks"
	Hosting     = "Hosting"
	Relay       = "Relay"
	Workspaces  = "Workspaces"
	Store       = "PostgreSQL beside etcd"
	Backups     = "Backups"
	Services    = "Packaged services"
	Compose     = "Compose projects"
	Imports     = "Imports"
	Laptop      = "From a laptop"
	Builds      = "Builds"
	Recovery    = "Recovery"
	Distance    = "A distant bucket"
	Notify      = "Notifications"
	Names       = "HTTPS names"
	Visitors    = "Visitors"
	Console     = "Console"
	Memory      = "Memory"
	AgainstCRD  = "Against a CRD, through the aggregator"
)

// Row is one measurement.
type Row struct {
	// What identifies the row in its section.
	What string
	// Ours is the formatted result, and Theirs is the formatted baseline. Theirs is "—" if
	// the row has no baseline.
	Ours, Theirs string
	// Ratio is the result divided by the baseline.
	Ratio float64
	// Goal is the limit for the ratio, such as "≤ 1.3", optionally followed by a remark. It is "—" if the row has no goal.
	Goal string
	// Floor is the ratio of the work that no implementation can avoid. It is 0 if it was not measured.
	Floor float64
	// Where explains which work accounts for the result.
	Where string
}

// Allowing returns the goal that a result takes at most the given time longer than its baseline.
func Allowing(baseline, allowance time.Duration) string {
	return fmt.Sprintf("≤ %.2f (%s more)", 1+allowance.Seconds()/baseline.Seconds(), Round(allowance))
}

// floorMargin is the factor by which a result may exceed its floor.
const floorMargin = 1.25

// NearFloor returns the goal that a result takes little longer than its floor. The floor is the sum of the parts,
// each of which is work that no implementation can avoid.
func NearFloor(baseline time.Duration, parts ...time.Duration) string {
	var floor time.Duration
	for _, part := range parts {
		floor += part
	}
	return fmt.Sprintf("≤ %.2f (%g times the floor of %s)", floorMargin*floor.Seconds()/baseline.Seconds(), floorMargin, Round(floor))
}

// Missed reports whether the row's ratio exceeds its goal. It returns false if the row has no goal.
// The ratio is rounded to two decimals, as in the report.
func (r Row) Missed() bool {
	limit, ok := r.limit()
	ratio, err := strconv.ParseFloat(r.ratio(), 64)
	return ok && err == nil && ratio > limit
}

func (r Row) limit() (limit float64, ok bool) {
	_, err := fmt.Sscanf(r.Goal, "≤ %f", &limit)
	return limit, err == nil
}

func (r Row) ratio() string {
	if r.Theirs == "—" {
		return r.Theirs
	}
	return fmt.Sprintf("%.2f", r.Ratio)
}

// floor returns the remark that follows a missed goal.
func (r Row) floor() string {
	if r.Floor == 0 {
		return ""
	}
	return fmt.Sprintf(", with a floor of %.2f", r.Floor)
}

// verdict returns the goal, and whether it is met.
func (r Row) verdict() string {
	switch _, ok := r.limit(); {
	case !ok:
		return r.Goal
	case r.Missed():
		return r.Goal + ": **missed**" + r.floor()
	default:
		return r.Goal + ": met"
	}
}

// Log logs the row, and reports its ratio as the benchmark's metric.
func (r Row) Log(b *testing.B) {
	b.Helper()
	b.ReportMetric(r.Ratio, "ratio")
	b.ReportMetric(0, "ns/op")
	b.Logf("%s: result %s, baseline %s, ratio %s (goal %s); %s", r.What, r.Ours, r.Theirs, r.ratio(), r.verdict(), r.Where)
}

// Section is a group of rows that share a setup.
type Section struct {
	// Title is one of the constants above.
	Title string
	// Intro describes the setup.
	Intro string
	// Rows are in the order of their measurement.
	Rows []Row
	// Notes is optional text that follows the table.
	Notes string
}

// String returns the section with all its rows as Markdown.
func (s *Section) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "## %s\n\n%s\n\n", s.Title, strings.TrimSpace(s.Intro))
	out.WriteString("| Measurement | Result | Baseline | Ratio | Goal | Breakdown |\n|---|---|---|---|---|---|\n")
	for _, r := range s.Rows {
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s | %s |\n", r.What, r.Ours, r.Theirs, r.ratio(), r.verdict(), r.Where)
	}
	if notes := strings.TrimSpace(s.Notes); notes != "" {
		fmt.Fprintf(&out, "\n%s\n", notes)
	}
	return out.String()
}

// Whole reports whether this run includes all benchmarks of its package.
func Whole() bool {
	f := flag.Lookup("test.bench")
	return f != nil && f.Value.String() == "."
}
