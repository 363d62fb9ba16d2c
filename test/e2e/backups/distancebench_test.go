//go:build e2e

package backups

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results")

const (
	benchDelay     = 100 * time.Millisecond
	benchSnapshots = 100
	benchSamples   = 3
)

// BenchmarkDistantBucket measures guests with a history, whose bucket delays each request.
func BenchmarkDistantBucket(b *testing.B) {
	machine := measure.Machine()
	section := &measure.Section{Title: measure.Distance, Intro: fmt.Sprintf("Measured on %s.", machine)}
	run := func(name string, row func(*ownMachine) measure.Row) {
		b.Run(name, func(b *testing.B) {
			m := newOwnMachine(b)
			m.bucket.SetDelay(0)
			r := row(m)
			r.Log(b)
			section.Rows = append(section.Rows, r)
		})
	}
	run("plan of one", func(m *ownMachine) measure.Row { return m.planRow("Plan for one guest", 1, 5*time.Second) })
	run("plan of five", func(m *ownMachine) measure.Row { return m.planRow("Plan for five guests", 5, 10*time.Second) })
	run("restore", (*ownMachine).restoreRow)
	run("resize", (*ownMachine).resizeRow)
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, section))
	}
}

func timed(do func()) time.Duration {
	syscall.Sync()
	began := time.Now()
	do()
	return time.Since(began)
}

func compare(what string, ours measure.Times, baseline string, theirs time.Duration, goal string) measure.Row {
	return measure.Row{
		What: what, Ours: ours.String(), Theirs: fmt.Sprintf("%s: %s", baseline, measure.Round(theirs)),
		Ratio: ours.Median().Seconds() / theirs.Seconds(), Goal: goal,
	}
}

func (m *ownMachine) planRow(what string, guests int, budget time.Duration) measure.Row {
	names := make([]string, guests)
	for n := range names {
		names[n] = fmt.Sprint("db", n)
		m.createDatabase(names[n], "", 0)
	}
	m.backUp(benchSnapshots, names...)
	m.bucket.SetDelay(benchDelay)
	m.lose()
	var times measure.Times
	for range benchSamples {
		var plan string
		times = append(times, timed(func() { plan = m.recoverAll("--dry-run") }))
		require.Equal(m.t, guests, strings.Count(plan, "ran on your earlier machine"), plan)
		m.Crash()
		m.start(m.PDS) // A new machine has cached nothing.
	}
	return compare(what, times, "the budget", budget, "≤ 1")
}

// timeAfterPlan runs recover, and returns the time from its first output, which is the plan, until it exits.
func (m *ownMachine) timeAfterPlan() time.Duration {
	var plan activity
	var messages strings.Builder
	command := m.Command(m.t.Context(), "infra", "recover", "--key", m.key, "--old-installation-is-off")
	command.Stdout, command.Stderr = &plan, &messages
	syscall.Sync()
	require.NoError(m.t, command.Run(), "%s", &messages)
	return time.Since(plan.all()[0])
}

func (m *ownMachine) restoreRow() measure.Row {
	const digest = "cat /srv/db/part-* | sha256sum"
	m.createDatabase("db", "", benchSnapshots-1)
	want := m.plugin("exec", "db", "--", "sh", "-c", "head -c 500M /dev/urandom | split -b 10M - /srv/db/part- && "+digest)
	m.plugin("backup", "db")
	restic := m.restic("db")
	m.bucket.SetDelay(benchDelay)
	var ours, theirs measure.Times
	for range benchSamples {
		start := timed(func() { m.plugin("create", "empty") })
		m.plugin("delete", "empty")
		m.lose()
		var restored string
		theirs = append(theirs, start+timed(func() {
			restored = restic.Restore(m.t, "latest")
			m.Shell("sync -f " + restored)
		}))
		require.NoError(m.t, os.RemoveAll(restored))
		ours = append(ours, m.timeAfterPlan())
		require.Equal(m.t, want, m.plugin("exec", "db", "--", "sh", "-c", digest))
	}
	return compare("Restore of 500 MiB", ours, "a new guest and restic restore", theirs.Median(), "≤ 1")
}

// heartbeat is a service that changes its data, and then tells its client, whose port is the argument.
const heartbeat = `setsid bash -c 'while sleep 0.02; do echo >>/srv/db/beats; echo >/dev/udp/127.0.0.1/%d; done' </dev/null >/dev/null 2>&1 &
`

func (m *ownMachine) resizeRow() measure.Row {
	client, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(m.t, err)
	m.t.Cleanup(func() { require.NoError(m.t, client.Close()) })
	var beats activity
	go func() { _, _ = io.Copy(&beats, client) }() // The cleanup ends the copy.
	m.createDatabase("db", fmt.Sprintf(heartbeat, client.LocalAddr().(*net.UDPAddr).Port), benchSnapshots)
	want, memory := m.digest("db", benchSnapshots), 512
	downtime := func(delay time.Duration) time.Duration {
		m.bucket.SetDelay(delay)
		memory++
		return beats.longestGap(m.t, func() { m.plugin("resize", "db", fmt.Sprintf("--memory=%dMi", memory)) })
	}
	var near, far measure.Times
	for range benchSamples {
		near = append(near, downtime(0))
		far = append(far, downtime(benchDelay))
	}
	require.Equal(m.t, want, m.digest("db", benchSnapshots))
	return compare("Downtime of a resize", far, "without the delay", near.Median(), measure.Allowing(near.Median(), 3*time.Second))
}

// activity records the time of each write.
type activity struct {
	mu    sync.Mutex
	times []time.Time
}

func (a *activity) Write(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.times = append(a.times, time.Now())
	return len(p), nil
}

func (a *activity) all() []time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.times
}

// longestGap returns the longest time without a write, from the last write before an operation to the first one after it.
func (a *activity) longestGap(t testing.TB, operation func()) (longest time.Duration) {
	before := len(a.all())
	operation()
	after := len(a.all())
	testwait.Until(t, "the service runs", func() error {
		if len(a.all()) == after {
			return errors.New("the client has received nothing")
		}
		return nil
	})
	times := a.all()
	for i := before; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}
