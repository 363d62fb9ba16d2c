//go:build e2e

package services

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkDeploy compares `kubectl infra deploy` with the commands that it replaces.
func BenchmarkDeploy(b *testing.B) {
	machine, p := measure.Machine(), deployProject(b)
	quick := measure.Turns(b, 2, 20,
		measure.Timed(func(context.Context, int) error { p.deploy(b); return nil }),
		measure.Timed(func(context.Context, int) error { p.infra(b, "exec", "--", "true"); return nil }))

	update := func(int) {
		p.write(b, "compose.override.yaml", strings.Replace(projectOverride, "{LITERAL:", fmt.Sprintf("{ROUND: %q, LITERAL:", rand.Text()), 1))
		p.deploy(b)
	}
	byHand := func(int) {
		p.ssh(b, fmt.Sprintf("echo '{services: {miniflux: {environment: {ROUND: %s}}}}' >/root/edit.yaml && "+
			"infra-compose compose --file=/root/edit.yaml up --detach --wait miniflux", rand.Text()))
	}
	updates := measure.Turns(b, 0, 5, p.interruption(update), p.interruption(byHand))
	durations := measure.Turns(b, 0, 5,
		measure.Timed(func(_ context.Context, round int) error { update(round); return nil }),
		measure.Timed(func(_ context.Context, round int) error { byHand(round); return nil }))

	// Health checks would cost more than everything else, so the idle project has none.
	waiting := fmt.Sprintf("{image: %s/miniflux:2, command: cat, stdin_open: true, restart: always, stop_signal: SIGKILL}", registryHost)
	p.write(b, "idle.yaml", fmt.Sprintf("services: {first: %s, second: %[1]s}", waiting))
	p.deploy(b, p.name, "--file=idle.yaml")
	time.Sleep(20 * time.Second) // The next check tells the controller that the update has ended.
	p.infra(b, "backup")         // Otherwise the backup that follows each change would run in the idle minute.
	idle := []measure.Times{{p.idleCPU(b)}, nil}
	p.edit(b, "remove", "checks", "null")
	p.infra(b, "backup")
	p.ssh(b, "systemctl kill -s STOP infra-compose")
	idle[1] = measure.Times{p.idleCPU(b)}
	p.ssh(b, "systemctl kill -s CONT infra-compose")

	rows := []measure.Row{
		compareMedians(b, "Interruption by an update", "docker compose up", "≤ 1.2", updates),
		compareMedians(b, "Unchanged deploy", "exec", "≤ 2", quick),
		compareMedians(b, "Duration of an update", "docker compose up --wait", measure.Allowing(durations[1].Median(), 1500*time.Millisecond), durations),
		compareMedians(b, "CPU time of an idle minute", "Docker alone", "≤ 1.5", idle),
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Compose, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}

// idleCPU returns the CPU time that the whole guest uses in a minute.
func (p *project) idleCPU(b *testing.B) time.Duration {
	var before, after int64
	_, err := fmt.Sscanf(p.ssh(b, "sleep 5; read -r before </sys/fs/cgroup/cpu.stat; sleep 60; read -r after </sys/fs/cgroup/cpu.stat; echo $before $after"),
		"usage_usec %d usage_usec %d", &before, &after)
	require.NoError(b, err)
	return time.Duration(after-before) * time.Microsecond
}

// interruption measures the longest time without an answer from Miniflux during an update.
func (p *project) interruption(update func(round int)) measure.Side {
	client := &http.Client{Timeout: 250 * time.Millisecond, Transport: &http.Transport{DisableKeepAlives: true}}
	return func(ctx context.Context, round int) (longest time.Duration, _ error) {
		ctx, stop := context.WithCancel(ctx)
		var probe sync.WaitGroup
		probe.Go(func() {
			for last := time.Now(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if response, err := client.Get("http://" + serviceAddress(p.guest.Status.Endpoints) + "/healthcheck"); err == nil {
					if _ = response.Body.Close(); response.StatusCode == http.StatusOK {
						longest, last = max(longest, time.Since(last)), time.Now()
					}
				}
			}
		})
		update(round)
		stop()
		probe.Wait()
		return longest, nil
	}
}

func compareMedians(b *testing.B, what, baseline, goal string, times []measure.Times) measure.Row {
	ours, theirs := times[0].Median(), times[1].Median()
	row := measure.Row{
		What: what, Ours: measure.Round(ours).String(), Theirs: fmt.Sprintf("%s: %s", baseline, measure.Round(theirs)), Ratio: ours.Seconds() / theirs.Seconds(), Goal: goal,
	}
	row.Log(b)
	return row
}
