package measure_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const page = `# Benchmarks

| A method. <!-- Relay: GET: one --> | 1ms | 1ms | 1.00 | ≤ 1.3: met | 200 |
| Another section. <!-- Guests: GET: one --> | 5ms | 5ms | 1.00 | — | 11 |

| Relay | old machine | 2 | None |
| Guests | old machine | 1 | None |
`

func relaySection() *measure.Section {
	return &measure.Section{Title: measure.Relay, Rows: []measure.Row{
		{What: "GET: one", Ours: "2ms (p95 3ms)", Theirs: "1ms (p95 2ms)", Ratio: 2, Goal: "≤ 1.3"},
		{What: "LIST", Ours: "9ms", Theirs: "3ms", Ratio: 3, Floor: 2.5, Goal: "≤ 0.5 (a remark)", Where: "decoding"},
	}}
}

func TestReportUpdatesOnlyChosenRowsAndTheSummary(t *testing.T) {
	t.Parallel()
	const forUsers = "| A GET <!-- Relay: GET: one --> | 1ms | 1ms | 1.00 |\n"
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, fstest.MapFS{
		"docs/benchmarks.md": {Data: []byte(forUsers)}, "README.md": {Data: []byte(forUsers)}, "test/bench/README.md": {Data: []byte(page)},
	}))
	path := filepath.Join(root, "docs", "benchmarks.md")
	want := strings.NewReplacer(
		"| 1ms | 1ms | 1.00 | ≤ 1.3: met |", "| 2ms | 1ms | 2.00 | ≤ 1.3: **missed** |",
		"| old machine | 2 | None |", "| new machine | 2 | GET: one (2.00 > 1.3)<br>LIST (3.00 > 0.5, with a floor of 2.50) |",
	).Replace(page)
	for range 2 {
		require.NoError(t, measure.Report(path, "new machine", relaySection()))
		got, err := os.ReadFile(filepath.Join(root, "test", "bench", "README.md"))
		require.NoError(t, err)
		require.Equal(t, want, string(got))
		for _, name := range []string{path, filepath.Join(root, "README.md")} {
			got, err = os.ReadFile(name)
			require.NoError(t, err)
			require.Equal(t, "| A GET <!-- Relay: GET: one --> | 2ms | 1ms | 2.00 |\n", string(got))
		}
	}
}

func TestSectionPrintsAllRows(t *testing.T) {
	t.Parallel()
	printed := relaySection().String()
	require.Contains(t, printed, "| GET: one | 2ms (p95 3ms) |")
	require.Contains(t, printed, "| LIST | 9ms | 3ms | 3.00 | ≤ 0.5 (a remark): **missed**, with a floor of 2.50 | decoding |")
}

func TestUpdatePageRefusesMismatchedSections(t *testing.T) {
	t.Parallel()
	partial, renamed := relaySection(), relaySection()
	partial.Rows, renamed.Rows[0].What = partial.Rows[:1], "GET"
	for _, s := range []*measure.Section{partial, renamed} {
		_, err := measure.UpdatePage(page, "new machine", s)
		require.ErrorIs(t, err, measure.ErrIncomplete)
	}
	_, err := measure.UpdatePage(page, "new machine", &measure.Section{Title: measure.Store})
	require.ErrorContains(t, err, "no summary")
}

// TestPublishedPageHasEverySection checks that test/bench/README.md refers to every section title.
// Otherwise a benchmark run could not update the page. For each title, the test passes an empty
// section to UpdatePage. UpdatePage returns ErrIncomplete only if the page refers to that title, so
// the test expects this error.
func TestPublishedPageHasEverySection(t *testing.T) {
	t.Parallel()
	published, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	for _, title := range []string{
		measure.Market, measure.Accounts, measure.Machines, measure.AgainstPDS, measure.Deployments, measure.Guests,
		measure.Hosting, measure.Relay, measure.Workspaces, measure.Store, measure.AgainstCRD,
	} {
		_, err := measure.UpdatePage(string(published), "", &measure.Section{Title: title})
		require.ErrorIs(t, err, measure.ErrIncomplete, title)
	}
}
