package repostore

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// TestCrashMatrix kills a process at every step of every operation, while etcd and the PDS keep
// running. After the next process has started:
//   - Every acknowledged write must be intact.
//   - The interrupted operation must be applied either completely or not at all.
//   - No expired intent may remain.
func TestCrashMatrix(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{})
	base := crashCase{
		Endpoint: testetcd.Endpoint(t), PDS: pds.URL, PLC: pds.PLCURL,
		Account: pds.Accounts[0].Handle, Password: pds.Accounts[0].Password,
	}
	kills := 0
	for _, scenario := range slices.Sorted(maps.Keys(crashScenarios)) {
		t.Run(scenario, func(t *testing.T) {
			c := base
			c.Scenario = scenario
			steps := c.runChild(t, "")
			if len(steps) == 0 {
				t.Fatal("the operation has no steps")
			}
			for i, step := range steps {
				if raceDetector && i != len(steps)/2 {
					continue // With the race detector, a child takes seconds to start. Other runs cover every step.
				}
				c.runChild(t, step)
				kills++
			}
			t.Logf("%d steps: %s", len(steps), strings.Join(steps, ", "))
		})
	}
	t.Logf("killed %d processes", kills)
}

var crashes int

// runChild runs a child process that is killed at the given step, and checks the resulting state.
// If step is empty, the child runs to the end, and runChild returns its steps.
func (c crashCase) runChild(t *testing.T, step string) (steps []string) {
	t.Helper()
	crashes++
	c.Prefix, c.Name = fmt.Sprintf("/test/crash%d", crashes), fmt.Sprintf("o%d", crashes)
	if step != "" {
		var nth string
		c.Point, nth, _ = strings.Cut(step, " ")
		if _, err := fmt.Sscan(nth, &c.Nth); err != nil {
			t.Fatal(err)
		}
	}
	clk := &jumpClock{}
	r, done, err := c.open(t.Context(), clk, "parent")
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	r.t = t
	s := crashScenarios[c.Scenario]
	if err := s.before(r.ctx(), r, c.Name); err != nil {
		t.Fatalf("before: %v", err)
	}
	out, killed := c.spawn(t)
	if killed != (step != "") {
		t.Fatalf("at %q: killed %v, output %s", step, killed, out)
	}
	for line := range strings.Lines(out) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "step "); ok {
			steps = append(steps, name)
		}
	}
	// Start the next process after the intent has expired.
	next, done2, err := c.open(t.Context(), clk, "next")
	if err != nil {
		t.Fatal(err)
	}
	defer done2()
	next.t = t
	clk.jump(2 * time.Hour)
	next.hub.sweep(next.ctx(), synchronously)
	if left := next.keysBelow("intents"); len(left) > 0 {
		t.Errorf("at %q: expired intents remain after the sweep: %q", step, left)
	}
	c.checkAfter(t, next, s, step, strings.Contains(out, "acknowledged"))
	if _, err := next.m().Repo.DeleteRecord(t.Context(), recordKey(c.Name), atproto.Swap{Any: true}); err != nil {
		t.Fatal(err) // The record would otherwise appear in the next case.
	}
	return steps
}

func (c crashCase) checkAfter(t *testing.T, r *replica, s crashScenario, step string, acknowledged bool) {
	t.Helper()
	all, err := r.list(r.ctx())
	if err != nil {
		t.Fatalf("at %q: list after it: %v", step, err)
	}
	obj := all[c.Name]
	var record map[string]any
	rec, err := r.m().Repo.GetRecord(t.Context(), recordKey(c.Name))
	switch {
	case err == nil:
		record = rec.Value
	case !errors.Is(err, atproto.ErrRecordNotFound):
		t.Fatal(err)
	}
	switch {
	case s.applied(obj, record):
	case acknowledged || s.notApplied == nil:
		t.Errorf("at %q: the operation was not fully applied (acknowledged %v): object %+v, record %v", step, acknowledged, obj, record)
	case !s.notApplied(obj, record):
		t.Errorf("at %q: the operation was partly applied: object %+v, record %v", step, obj, record)
	}
}

// spawn runs this test's binary as the child.
func (c crashCase) spawn(t *testing.T) (out string, killed bool) {
	t.Helper()
	spec, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), crashChildEnv+"="+string(spec))
	b, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return string(b), false
	case errors.As(err, &exit) && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL:
		return string(b), true
	default:
		t.Fatalf("child: %v: %s", err, b)
		return "", false
	}
}
