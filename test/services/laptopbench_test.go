//go:build e2e

package services

import (
	"context"
	"crypto/rand"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testsshd"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkLaptop measures what --server ssh://… adds over a round trip of 50 ms.
func BenchmarkLaptop(b *testing.B) {
	machine, p, server := measure.Machine(), deployProject(b), testsshd.Start(b, 50*time.Millisecond)
	programs := b.TempDir()
	run := func(ctx context.Context, script string) error {
		cmd := exec.CommandContext(ctx, "sh", "-ec", `PATH=$0:$1/bin:$PATH; `+script, programs, p.Root, server.Home, server.ClientConfig)
		cmd.Env, cmd.Dir = p.Command(ctx).Env, p.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	}
	require.NoError(b, run(b.Context(), `ln -s "$1/bin/kubectl-infra" "$2/bin"; echo "export KUBECONFIG=$KUBECONFIG" >"$2/.start"
echo "$3" >"$0/config"; printf '#!/bin/sh\nexec %s -F %s "$@"' "$(command -v ssh)" "$0/config" >"$0/ssh"; chmod +x "$0/ssh"`))
	timed := func(script string) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error {
			p.write(b, "compose.override.yaml", strings.Replace(projectOverride, "{LITERAL:", fmt.Sprintf("{ROUND: %q, LITERAL:", rand.Text()), 1))
			return run(ctx, script)
		})
	}
	const fromLaptop = " --server ssh://server"
	updates := measure.Turns(b, 1, 5, timed("kubectl-infra deploy"+fromLaptop), timed("kubectl-infra deploy"))
	require.EqualValues(b, 6, server.Connections.Load(), "each update must log in once")
	lists := measure.Turns(b, 2, 15, timed("kubectl-infra list"+fromLaptop), timed("ssh server kubectl-infra list"))
	rows := []measure.Row{
		compareMedians(b, "List", "ssh SERVER kubectl-infra list", "≤ 1.5", lists),
		compareMedians(b, "Update", "on the server", measure.Allowing(updates[1].Median(), 3*time.Second), updates),
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Laptop, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}
