package bench

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results")

// machine describes the machine that runs the benchmarks.
var machine string

// results contains the rows that compare the server with its PDS, in the order of their
// measurement.
var results []measure.Row

// result is one row of the report.
type result struct {
	what, ours, theirs, goal, where string
	floor                           float64
}

func TestMain(m *testing.M) {
	flag.Parse()
	machine = measure.Machine()
	code := m.Run()
	cleanUp()
	if *reportPath != "" { // A failure of one benchmark does not discard the complete sections.
		if err := writeReport(*reportPath); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// add appends a row to results and logs it.
func add(b *testing.B, r result, ratio float64) {
	b.Helper()
	row := measure.Row{What: r.what, Ours: r.ours, Theirs: r.theirs, Ratio: ratio, Goal: r.goal, Where: r.where, Floor: r.floor}
	results = append(results, row)
	row.Log(b)
}

// writeReport prints each section that has results, and updates its rows in the page at path.
func writeReport(path string) error {
	againstPDS := &measure.Section{
		Title: measure.AgainstPDS,
		Intro: fmt.Sprintf("Measured on %s:\n`infra-apiserver dev --pds` over the reference PDS (npm `@atproto/pds`) on loopback, with one account.", machine),
		Rows:  results,
	}
	var errs []error
	for _, s := range []*measure.Section{
		marketSection(), accountsSection(), machinesSection(), againstPDS, deploymentsSection(), guestsSection(), checksSection(), hostingSection(),
		relaySection(), workspacesSection(), storeSection(), backupsSection(), namesSection(), connectionsSection(), consoleSection(), notificationsSection(),
	} {
		if len(s.Rows) > 0 {
			errs = append(errs, measure.Report(path, machine, s))
		}
	}
	return errors.Join(errs...)
}
