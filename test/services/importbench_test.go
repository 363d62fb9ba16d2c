//go:build e2e

package services

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkImport sends a large mount from a laptop.
func BenchmarkImport(b *testing.B) {
	const deploy = "kubectl-infra deploy shop --skip-backup" + fromLaptop
	machine, p := measure.Machine(), newLaptop(b, newShop(b))
	p.write(b, "compose.yaml", idleProject)
	p.deploy(b, p.name)
	timed := func(script string) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error { return p.run(ctx, script) })
	}
	empty := func() {
		p.ssh(b, "rm -rf /srv/compose/project/uploads /root/uploads; sync")
		p.infra(b, "backup") // Otherwise the backup that follows each update would run in the next turn.
	}
	intoEmptyGuest := func(script string) measure.Side {
		return func(ctx context.Context, round int) (time.Duration, error) {
			empty()
			return timed(script)(ctx, round)
		}
	}
	without := measure.Turns(b, 1, 5, timed(deploy))[0]

	writeUploads(b, p.dir+"/uploads", 20_000, 1<<30)
	imports := measure.Turns(b, 0, 3, intoEmptyGuest(deploy), intoEmptyGuest("tar -c uploads | kubectl-infra ssh shop"+fromLaptop+" -- tar -C /root -x"))
	p.deploy(b, p.name)
	p.infra(b, "backup")
	with := measure.Turns(b, 1, 5, timed(deploy))[0]

	empty()
	writeUploads(b, p.dir+"/uploads", 200_000, 20<<20)
	peak := p.peakMemory(b, deploy)
	p.sh(b, "find uploads -type f -exec touch {} +") // The plugin then also keeps each file's digest.
	peak = max(peak, p.peakMemory(b, deploy))
	const budget = 256
	memory := measure.Row{What: "Memory with 200,000 files", Ours: fmt.Sprint(peak, " MiB"), Theirs: fmt.Sprint("the budget: ", budget, " MiB"), Ratio: float64(peak) / budget, Goal: "≤ 1"}
	memory.Log(b)
	rows := []measure.Row{
		compareMedians(b, "Import of 1 GiB", "tar over ssh", "≤ 1.25", imports),
		compareMedians(b, "Unchanged deploy with 1 GiB", "without the data", measure.Allowing(without.Median(), time.Second), []measure.Times{with, without}),
		memory,
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Imports, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}

// peakMemory runs a command, and returns its largest resident set in MiB. The kernel's own result would include this process before the exec.
func (l *laptop) peakMemory(b *testing.B, command string) (peak int) {
	require.NoError(b, l.run(b.Context(), command+` & while grep VmHWM /proc/$!/status >>peaks; do sleep 0.1; done; wait $!`))
	_, err := fmt.Sscanf(l.sh(b, "tail -n 1 peaks"), "VmHWM: %d kB", &peak)
	require.NoError(b, err)
	return peak >> 10
}
