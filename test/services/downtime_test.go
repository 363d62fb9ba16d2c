//go:build e2e

package services

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results")

// crashPostgreSQL kills the server's processes, and starts it again.
const crashPostgreSQL = `unit=postgresql@$(basename /etc/postgresql/*/)-main; systemctl kill --signal=KILL $unit; systemctl restart $unit`

// BenchmarkDowntime compares a move of the PostgreSQL recipe with a restart after a crash.
func BenchmarkDowntime(b *testing.B) {
	const allowance = 15 * time.Second
	machine := measure.Machine()
	w := start(b, postgresql, container.Name)
	size := w.ssh(b, "du -sm /var/lib/postgresql | cut -f1")
	restart := downtime(w.client.during(b, func() { w.ssh(b, crashPostgreSQL) }))
	move := downtime(w.client.during(b, func() { w.move(b) }))
	row := measure.Row{
		What: "Downtime of Debian's PostgreSQL with 40 MiB and prepare", Ours: measure.Round(move).String(),
		Theirs: "a restart after SIGKILL: " + measure.Round(restart).String(),
		Ratio:  move.Seconds() / restart.Seconds(), Goal: measure.Allowing(restart, allowance), Where: "The data directory has " + size + " MiB",
	}
	row.Log(b)
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{
			Title: measure.Services, Rows: []measure.Row{row},
			Intro: fmt.Sprintf("Measured on %s:\nexamples/postgresql.yaml moves between two hosts, while a client writes to its published address.", machine),
		}))
	}
}
