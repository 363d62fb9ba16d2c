package bench

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var reportPath = flag.String("report", "", "file to write the results to, as Markdown")

// machine that it is measured on.
var machine string

// results of the run, in the order in which they were measured.
var results []measure.Row

// result is one row of the report.
type result struct {
	what, ours, theirs, goal, where string
}

func TestMain(m *testing.M) {
	flag.Parse()
	machine = measure.Machine()
	code := m.Run()
	cleanUp()
	if code == 0 && *reportPath != "" {
		if err := writeReport(*reportPath); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// add a row, and its ratio to go's own output.
func add(b *testing.B, r result, ratio float64) {
	b.Helper()
	row := measure.Row{What: r.what, Ours: r.ours, Theirs: r.theirs, Ratio: ratio, Goal: r.goal, Where: r.where}
	results = append(results, row)
	row.Log(b)
}

// writeReport writes the sections that were measured: each of a benchmark of its own, and the
// one of all others if all were run.
func writeReport(path string) error {
	sections := []*measure.Section{marketSection(), accountsSection(), machinesSection(), deploymentsSection(), guestsSection(), hostingSection(), relaySection(), workspacesSection(), storeSection()}
	if measure.Whole() {
		sections = append(sections, &measure.Section{
			Title: measure.AgainstPDS,
			Intro: fmt.Sprintf("Measured on %s:\n`infra-apiserver dev --pds` over the reference PDS (npm `@atproto/pds`) on loopback, with one account.", machine),
			Rows:  results,
		})
	}
	for _, s := range sections {
		if len(s.Rows) == 0 {
			continue
		}
		if err := measure.Write(path, s); err != nil {
			return err
		}
	}
	return nil
}
