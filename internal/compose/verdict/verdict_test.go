//go:build linux

package verdict

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// script has what happens in each second after the start, such as "web crashes" or "route 502".
type script map[int]string

// every returns a script in which something happens again and again.
func every(period, from int, event string) script {
	s := script{}
	for second := from; second < 1000; second += period {
		s[second] = event
	}
	return s
}

func (s script) after(start string) script {
	s[0] = start
	return s
}

// The rows cover the table in docs/reference/compose.md. The update has changed web and api, but not side.
func TestVerdict(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		happens string
		script  script
		typed   time.Duration
		result  string
	}{
		{"nothing fails", script{}, 0, "passes after 2m0s"},
		{"a migration fails", script{0: "migrate starts", 30: "migrate exits"}, 0, "fails after 30s: MigrationFailed"},
		{"a changed service exits, and has no restart policy", script{5: "web exits"}, 0, "fails after 5s: Exited"},
		{"a service keeps restarting, and has nothing to wait for", every(1, 1, "web crashes"), 0, "fails after 10s: Restarting"},
		{"a service still restarts after the start", every(1, 1, "web crashes").after("api starts, api healthy"), 0, "fails after 1m0s: Restarting"},
		{"a service crashes during the start", script{30: "web crashes"}, 0, "passes after 2m30s"},
		{"a changed service crashes after the start", script{90: "web crashes"}, 0, "fails after 1m30s: Crashed"},
		{"an unchanged service crashes once", script{90: "side crashes"}, 0, "passes after 3m30s"},
		{"an unchanged service is in a crash loop", every(40, 70, "side crashes"), 0, "fails after 2m10s: CrashLoop"},

		{"a health check passes late", script{0: "web unhealthy", 600: "web healthy"}, 0, "passes after 12m0s"},
		{"a route answers late", script{0: "route 502", 600: "route 200"}, 0, "passes after 12m0s"},
		{"a health check never passes", script{0: "web unhealthy"}, 0, "fails after 15m0s: Unhealthy"},
		{"a route never answers", script{0: "route closes"}, 0, "fails after 15m0s: PortSilent"},
		{"a route answers with 403", script{0: "route 403"}, 0, "fails after 15m0s: PortSilent"},
		{"a route answers with 404", script{0: "route 404"}, 0, "fails after 15m0s: PortSilent"},
		{"a route asks for a login", script{0: "route 401"}, 0, "passes after 2m0s"},
		{"a health check outlasts a typed duration", script{0: "web unhealthy"}, 30 * time.Minute, "fails after 30m0s: Unhealthy"},
		{"a health check outlasts a typed duration of two minutes", script{0: "web unhealthy"}, 2 * time.Minute, "fails after 2m0s: Unhealthy"},
		{"a health check outlasts a short duration", script{0: "web unhealthy"}, 15 * time.Second, "fails after 1m0s: Unhealthy"},
		{"a route outlasts a short duration", script{0: "route 500"}, 15 * time.Second, "fails after 35s: PortSilent"},
		{"a service crashes in its own migration", script{0: "web unhealthy", 200: "web crashes"}, 0, "fails after 3m20s: Crashed"},

		{"a health check has passed, and then fails", script{0: "web healthy", 90: "web unhealthy"}, 0, "fails after 1m50s: Unhealthy"},
		{"a route has answered, and then fails", script{30: "route 500"}, 0, "fails after 2m20s: PortSilent"},
		{"a route fails for a while", script{30: "route 500", 100: "route 200"}, 0, "passes after 2m0s"},

		{"a service crashes while another one migrates", script{0: "web unhealthy, api starts", 200: "api crashes", 300: "web healthy"}, 0, "passes after 7m0s"},
		{"a service crashes beside one that is unhealthy", every(1, 1, "web crashes").after("api starts, api unhealthy"), 0, "fails after 15m0s: Restarting"},
		{"a service crashes beside one without a health check", every(1, 1, "web crashes").after("api starts"), 0, "fails after 15m59s: Restarting"},
		{"a service crashes behind a changed proxy", every(1, 1, "api crashes").after("api starts, route 502"), 0, "fails after 15m59s: Restarting"},
		{"a service crashes after everything has worked", script{0: "api starts", 90: "web crashes"}, 0, "fails after 1m30s: Crashed"},
	} {
		t.Run(row.happens, func(t *testing.T) {
			require.Equal(t, row.result, newWatch(row.typed).play(row.script))
		})
	}
}

func TestExitOfAnUnchangedServiceIsNoFailureBeforeItsEvent(t *testing.T) {
	t.Parallel()
	m := newWatch(0)
	m.Phase, m.Now = PhaseDone, m.Now.Add(90*time.Second)
	m.apply("side", "exits")
	m.Timeline = Timeline{Revision: m.RevisionID, Services: map[string]progress{"side": {PassedAt: m.CreatedAt}}}
	m.ExtendTimeline([]RouteAnswer{m.route})
	require.Equal(t, Starting, Decide(&m.World, &m.Attempt).State)
}

// watchModel is an update without files and without Docker.
type watchModel struct {
	World
	Attempt
	route RouteAnswer
	exits []docker.Event
}

func newWatch(typed time.Duration) *watchModel {
	now := time.Unix(1e9, 0)
	m := &watchModel{route: AnswerWith(project.Route{Port: 80}, 200)}
	m.World = World{RevisionID: "new", Now: now, Migrations: Migrations{}, Update: Update{
		State: projectreport.Watching, Watch: cmp.Or(typed, project.DefaultWatch), StartTimeout: typed, Unchanged: []string{"side"}, Answers: []RouteAnswer{m.route},
	}}
	m.Attempt = Attempt{Phase: PhaseStarting, Trigger: byDeploy, CreatedAt: now, ProgressAt: now}
	m.apply("side", "starts")
	m.Started = nil
	m.apply("web", "starts")
	m.service("web").Ports = []string{"80"}
	return m
}

func (m *watchModel) play(s script) string {
	for second := range 3600 {
		m.Now, m.exits = m.CreatedAt.Add(time.Duration(second)*time.Second), nil
		for event := range strings.SplitSeq(s[second], ", ") {
			subject, action, _ := strings.Cut(event, " ")
			m.apply(subject, action)
		}
		m.Migrations = UpdateMigrations(m.Services, m.Migrations, m.Containers, false, m.Now)
		m.ExtendTimeline([]RouteAnswer{m.route})
		m.NoteCrashes(&m.Attempt, m.exits)
		switch v := Decide(&m.World, &m.Attempt); {
		case v.State == Failed:
			return fmt.Sprintf("fails after %s: %s", m.Now.Sub(m.CreatedAt), v.Problems[0].Cause)
		case v.State == Working && m.Update.IsPassedBy(v):
			return fmt.Sprint("passes after ", m.Now.Sub(m.CreatedAt))
		}
	}
	return "never ends"
}

func (m *watchModel) apply(name, action string) {
	switch status, _ := strconv.Atoi(action); {
	case status > 0:
		m.route = AnswerWith(m.route.Route, status)
	case name == "route":
		m.route = RouteAnswer{Route: m.route.Route, Answer: Closes}
	case action == "starts":
		s := &Service{Name: name, Replicas: 1, Migration: name == "migrate"}
		c := docker.Container{ID: name}
		c.Config.Labels = map[string]string{docker.LabelService: name}
		m.Services, m.Containers, m.Started = append(m.Services, s), append(m.Containers, c), append(m.Started, name)
	}
	for i := range m.Containers {
		if m.Containers[i].ID == name {
			m.change(&m.Containers[i], action)
		}
	}
}

func (m *watchModel) change(c *docker.Container, action string) {
	exit := docker.Event{Action: docker.EventDie, TimeNano: m.Now.UnixNano()}
	exit.Actor.ID, exit.Actor.Attributes = c.ID, map[string]string{"exitCode": "1"}
	switch action {
	case "starts":
		c.State.Status, c.State.StartedAt = docker.Running, m.Now
	case "exits":
		c.State.Status, c.State.ExitCode = docker.Exited, 1
		m.exits = append(m.exits, exit)
	case "crashes":
		c.RestartCount++
		c.State.StartedAt = m.Now
		m.exits = append(m.exits, exit)
	default:
		c.State.Health.Status = action
	}
}

// The records of 1ca4344c have no start timeout. A watch that the user has typed also limits the start.
func TestStoredUpdateKeepsItsStartLimit(t *testing.T) {
	for watch, want := range map[string]time.Duration{"120000000000": 15 * time.Minute, "1800000000000": 30 * time.Minute} {
		var u Update
		require.NoError(t, json.Unmarshal([]byte(`{"kind": "Pull", "state": "Watching", "watch": `+watch+`}`), &u))
		require.Equal(t, want, u.StartLimit(), watch)
	}
}
