package measure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// percentile matches the 95th percentile in the output of Times.String, which the Markdown page
	// omits.
	percentile = regexp.MustCompile(` \(p95 [^)]*\)`)
	// marker matches an HTML comment in a table row of the page. Such a comment selects the result
	// to show in the row. The expression captures the section's title and the row's name.
	marker = regexp.MustCompile(`<!-- ([^:]+): (.+) -->`)
)

// Report prints all rows of a section. It updates the page at path, which is docs/benchmarks.md, the README, and the
// page with the other rows. If only some benchmarks were selected, an incomplete section changes no page.
func Report(path, machine string, s *Section) error {
	if _, err := fmt.Fprintf(os.Stdout, "\n%s", s); err != nil {
		return err
	}
	root := filepath.Join(filepath.Dir(path), "..")
	paths := []string{path, filepath.Join(root, "README.md"), filepath.Join(root, "test", "bench", "README.md")}
	var pages []string
	for _, name := range paths {
		page, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		pages = append(pages, string(page))
	}
	const separator = "\n\f\n" // Either all pages change, or none does.
	updated, err := UpdatePage(strings.Join(pages, separator), machine, s)
	if errors.Is(err, ErrIncomplete) && !Whole() {
		_, err = fmt.Fprintf(os.Stdout, "\n%s is unchanged: %v\n", path, err)
		return err
	}
	if err != nil {
		return fmt.Errorf("update %s: %w", path, err)
	}
	for i, page := range strings.Split(updated, separator) {
		err = errors.Join(err, os.WriteFile(paths[i], []byte(page), 0o644))
	}
	return err
}

// Write calls Report with the current state of this machine.
func Write(path string, s *Section) error { return Report(path, Machine(), s) }

// UpdatePage returns a Markdown page with a section's results. It changes two kinds of table rows, and keeps all other text:
//
//   - If a row's first cell contains "<!-- TITLE: NAME -->", the next cells get the result, baseline, ratio and goal, as far as they exist.
//   - The row whose first cell is the title summarizes the section: the machine, the number of rows and the missed goals.
//
// It returns ErrIncomplete if the section lacks a row that the page selects, or has fewer rows than its summary counts.
func UpdatePage(page, machine string, s *Section) (string, error) {
	lines, summarized := strings.Split(page, "\n"), false
	for i, line := range lines {
		cells := strings.Split(strings.TrimSuffix(strings.TrimPrefix(line, "| "), " |"), " | ")
		switch m := marker.FindStringSubmatch(cells[0]); {
		case len(cells) >= 4 && m != nil && m[1] == s.Title:
			at := slices.IndexFunc(s.Rows, func(r Row) bool { return r.What == m[2] })
			if at < 0 {
				return "", fmt.Errorf("%w: %q has no row %q", ErrIncomplete, s.Title, m[2])
			}
			r := s.Rows[at]
			copy(cells[1:], []string{percentile.ReplaceAllString(r.Ours, ""), percentile.ReplaceAllString(r.Theirs, ""), r.ratio(), r.verdict()})
		case len(cells) == 4 && cells[0] == s.Title:
			if want, _ := strconv.Atoi(cells[2]); len(s.Rows) < want {
				return "", fmt.Errorf("%w: %q has %d rows, but its summary counts %d", ErrIncomplete, s.Title, len(s.Rows), want)
			}
			cells, summarized = []string{s.Title, machine, strconv.Itoa(len(s.Rows)), s.missedGoals()}, true
		default:
			continue
		}
		lines[i] = "| " + strings.Join(cells, " | ") + " |"
	}
	if !summarized {
		return "", fmt.Errorf("the page has no summary of %q: add a table row with that title", s.Title)
	}
	return strings.Join(lines, "\n"), nil
}

// missedGoals lists the rows that miss their goal, for one table cell.
func (s *Section) missedGoals() string {
	var missed []string
	for _, r := range s.Rows {
		if limit, _ := r.limit(); r.Missed() {
			missed = append(missed, fmt.Sprintf("%s (%s > %g%s)", r.What, r.ratio(), limit, r.floor()))
		}
	}
	if len(missed) == 0 {
		return "None"
	}
	return strings.Join(missed, "<br>")
}
