package measure

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Titles of the report's sections, in their order.
const (
	Market      = "Between two installations"
	Accounts    = "Accounts as people have them"
	Machines    = "Virtual machines"
	AgainstPDS  = "Against the PDS"
	Deployments = "Deployments"
	Guests      = "Guests"
	Hosting     = "Hosting"
	Relay       = "Relay"
	Workspaces  = "Workspaces"
	Store       = "PostgreSQL beside etcd"
	AgainstCRD  = "Against a CRD, through the aggregator"
)

var titles = []string{Market, Accounts, Machines, AgainstPDS, Deployments, Guests, Hosting, Relay, Workspaces, Store, AgainstCRD}

const head = `# Benchmarks

` + "`make bench`" + ` writes this page, and prints a breakdown of each row. Both sides of a row are measured alternately in one
run. Times are medians, and the output also includes 95th percentiles. A ratio below 1 means that this server is faster
or smaller.
`

// Row of the report.
type Row struct {
	// What was measured, what our side and the other took; "—": there is no other.
	What, Ours, Theirs string
	// Ratio of the two.
	Ratio float64
	// Goal for the ratio: "≤ 1.3", with a remark if need be; "—": there is none.
	Goal string
	// Where the time goes. The report says it of missed goals, go's own output of all.
	Where string
}

// Missed says whether the row has a goal that it doesn't reach. It judges what the
// report shows: two digits.
func (r Row) Missed() bool {
	limit, ok := r.limit()
	return ok && round2(r.Ratio) > limit
}

func (r Row) limit() (limit float64, ok bool) {
	_, err := fmt.Sscanf(r.Goal, "≤ %f", &limit)
	return limit, err == nil
}

func round2(f float64) float64 {
	var out float64
	_, _ = fmt.Sscan(fmt.Sprintf("%.2f", f), &out) // it was just written
	return out
}

// goal with whether it is met.
func (r Row) goal() string {
	switch _, ok := r.limit(); {
	case !ok:
		return r.Goal
	case r.Missed():
		return r.Goal + ": **missed**"
	default:
		return r.Goal + ": met"
	}
}

// Log tells of the row, in go's own output too.
func (r Row) Log(b *testing.B) {
	b.Helper()
	b.ReportMetric(r.Ratio, "ratio")
	b.ReportMetric(0, "ns/op")
	b.Logf("%s: ours %s, theirs %s, ratio %.2f (goal %s); %s", r.What, r.Ours, r.Theirs, r.Ratio, r.goal(), r.Where)
}

// Section of the report.
type Section struct {
	// Title is one of the constants.
	Title string
	// Intro says when and on what it was measured. The method is told where the code is.
	Intro string
	// Rows in their order.
	Rows []Row
	// Notes follow the table.
	Notes string
}

func (s *Section) markdown() string {
	var out strings.Builder
	fmt.Fprintf(&out, "## %s\n\n%s\n\n", s.Title, strings.TrimSpace(s.Intro))
	out.WriteString("| Measurement | Result | Baseline | Ratio | Goal |\n|---|---|---|---|---|\n")
	var missed strings.Builder
	for _, r := range s.Rows {
		ratio := fmt.Sprintf("%.2f", r.Ratio)
		if r.Theirs == "—" {
			ratio = r.Theirs
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s |\n", r.What, medians(r.Ours), medians(r.Theirs), ratio, r.goal())
		if r.Missed() {
			fmt.Fprintf(&missed, "- %s: %s\n", r.What, r.Where)
		}
	}
	if missed.Len() > 0 {
		fmt.Fprintf(&out, "\nWhere the time goes in the rows that miss their goal:\n\n%s", missed.String())
	}
	if notes := strings.TrimSpace(s.Notes); notes != "" {
		fmt.Fprintf(&out, "\n%s\n", notes)
	}
	return out.String()
}

var percentile = regexp.MustCompile(` \(p95 [^)]*\)`)

// medians is what Times say, without the percentiles.
func medians(times string) string { return percentile.ReplaceAllString(times, "") }

// Whole says whether this run measures all that its package can. What a part of it
// says would stand for the section.
func Whole() bool {
	f := flag.Lookup("test.bench")
	return f != nil && f.Value.String() == "."
}

// Write puts a section into the report at path, in place of what it said before. Other
// sections stay as they are. An error is the file system's.
func Write(path string, s *Section) error {
	path = filepath.Clean(path)
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("report: %w", err)
	}
	sections := map[string]string{}
	for _, part := range strings.Split("\n"+string(old), "\n## ")[1:] {
		title, _, _ := strings.Cut(part, "\n")
		sections[title] = "## " + strings.TrimSpace(part) + "\n"
	}
	sections[s.Title] = s.markdown()
	parts := []string{head}
	for _, title := range titles {
		if text, ok := sections[title]; ok {
			parts = append(parts, text)
		}
	}
	if !slices.Contains(titles, s.Title) {
		return fmt.Errorf("report: no section is called %q", s.Title)
	}
	if err := os.WriteFile(path, []byte(strings.Join(parts, "\n")), 0o644); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}
