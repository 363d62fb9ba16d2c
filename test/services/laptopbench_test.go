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

const fromLaptop = " --server ssh://server"

// laptop reaches a project's server over SSH, with a round trip of 50 ms.
type laptop struct {
	*project
	server   *testsshd.Server
	programs string
}

func newLaptop(b *testing.B, p *project) *laptop {
	l := &laptop{project: p, server: testsshd.Start(b, 50*time.Millisecond), programs: b.TempDir()}
	require.NoError(b, l.run(b.Context(), `ln -s "$1/bin/kubectl-infra" "$2/bin"; echo "export KUBECONFIG=$KUBECONFIG" >"$2/.start"
echo "$3" >"$0/config"; printf '#!/bin/sh\nexec %s -F %s "$@"' "$(command -v ssh)" "$0/config" >"$0/ssh"; chmod +x "$0/ssh"`))
	return l
}

func (l *laptop) run(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "sh", "-ec", `PATH=$0:$1/bin:$PATH; `+script, l.programs, l.Root, l.server.Home, l.server.ClientConfig)
	cmd.Env, cmd.Dir = l.Command(ctx).Env, l.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

// BenchmarkLaptop measures what --server ssh://… adds over a round trip of 50 ms.
func BenchmarkLaptop(b *testing.B) {
	machine, p := measure.Machine(), newLaptop(b, deployProject(b))
	timed := func(script string) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error {
			p.write(b, "compose.override.yaml", strings.Replace(projectOverride, "{LITERAL:", fmt.Sprintf("{ROUND: %q, LITERAL:", rand.Text()), 1))
			return p.run(ctx, script)
		})
	}
	updates := measure.Turns(b, 1, 5, timed("kubectl-infra deploy"+fromLaptop), timed("kubectl-infra deploy"))
	require.EqualValues(b, 6, p.server.Connections.Load(), "each update must log in once")
	lists := measure.Turns(b, 2, 15, timed("kubectl-infra list"+fromLaptop), timed("ssh server kubectl-infra list"))
	rows := []measure.Row{
		compareMedians(b, "List", "ssh SERVER kubectl-infra list", "≤ 1.5", lists),
		compareMedians(b, "Update", "on the server", measure.Allowing(updates[1].Median(), 3*time.Second), updates),
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Laptop, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}
