package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const oldHost, newHost = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa", "did:plc:bbbbbbbbbbbbbbbbbbbbbbbb"

// startWeb serves the Infra web, whose guest runs at oldHost. The contract allows only the given bidder.
func startWeb(t *testing.T, bidder, gateway string) (*mockAPI, *page, GuestRow) {
	m := newMockAPI(t)
	web := fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"web","uid":"u","resourceVersion":"7"},
		"spec":{"contracts":[{"name":"guest","state":"Requested","replace":"OnChange","bidderDids":[%q]},{"name":"new","state":"Requested"}],
		"routes":[{"host":"web.localhost","contract":"guest","port":80,"access":"Public"},{"host":"other.test","contract":"new","port":81}]},
		"status":{"gatewayURL":%q,"contracts":[{"name":"guest","phase":"Deployed"}],"requests":[{"contract":"guest","computeContract":"cc","uid":"c"}]}}`, bidder, gateway)
	m.items.Store("web", web)
	m.items.Store("infras", web)
	m.items.Store("cc", fmt.Sprintf(`{"metadata":{"name":"cc","uid":"c"},"spec":{"bidderDids":[%q]},"status":{"phase":"Held","winner":%[1]q,"conditions":[%s]}}`,
		oldHost, condition("Configured", "True", "Done")))
	p := m.start(t)
	p.awaitConnection("live")
	return m, p, p.rows["inf/web/guest"]
}

// The Infra has two contracts. Each action must patch only one field of the chosen contract.
func TestSavedEdits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ verb, bidder, value, want string }{
		{"restart", oldHost, "", `"name":"guest","restartToken":"\w+"`},
		{"move", oldHost, newHost, `"bidderDids":\["` + newHost + `"\],"name":"guest"`},
		{"abort", newHost, "", `"bidderDids":\["` + oldHost + `"\],"name":"guest"`},
	} {
		m, p, row := startWeb(t, c.bidder, "")
		p.act(c.verb, row, c.value)
		patch, _ := m.patches.Load("web")
		require.Regexp(t, `"contracts":\[\{`+c.want+`\}\]`, patch, c.verb)
	}
}

// Each contract has a route. The overview must list only the guest's own route, and link it only if a gateway runs.
func TestRouteLinks(t *testing.T) {
	t.Parallel()
	for gateway, want := range map[string]string{"": "", "http://*.localhost:8080": "http://web.localhost:8080/", "https://*": "https://web.localhost/"} {
		_, p, row := startWeb(t, oldHost, gateway)
		var detail GuestDetail
		p.must("/api/guest"+query(row), nil, &detail)
		require.Len(t, detail.Links, 1)
		require.Equal(t, detail.Links, row.Links)
		link := detail.Links[0]
		require.Equal(t, Link{Text: "web.localhost", Note: "Port 80, public", URL: want, Actions: link.Actions}, link)
	}
}

// One guest has a stored log, and the logs of the other guest wait for it to start. The console must
// cut a long log at the limit, and must free a slot when a page closes its log.
func TestLogLimits(t *testing.T) {
	t.Parallel()
	m, p, row := startWeb(t, oldHost, "")
	check := func(stored string, length int, message string) {
		m.items.Store("log", stored)
		log, end := read(t, p.dial("/api/log"+query(row)), "")
		require.Contains(t, end, message)
		require.Equal(t, length, len(log)) //nolint:testifylint // Len would print the whole log
	}
	awaitLogs := func(n int) {
		testwait.Until(t, "the number of open logs", func() error {
			if got := len(p.logs); got != n {
				return fmt.Errorf("got %d, want %d", got, n)
			}
			return nil
		})
	}
	check(strings.Repeat("x", maxLog), maxLog, "complete")
	check(strings.Repeat("x", maxLog-1)+"é", maxLog, "only the first 1 MiB")
	waiting := "/api/log" + query(p.rows["inf/web/new"])
	first := p.dial(waiting)
	for range maxStreams - 1 {
		p.dial(waiting)
	}
	awaitLogs(maxStreams)
	check("x", 0, "only 16 open logs")
	require.NoError(t, first.Close())
	awaitLogs(maxStreams - 1)
	check("x", 1, "complete")
}

// A guest waits for its checks, and later fails them. Its terminal must stay available.
func TestChecksInTheConsole(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	m.items.Store("infras", inState("web", "Starting", "ChecksPending"))
	p := m.start(t)
	var detail GuestDetail
	p.must("/api/guest"+query(p.awaitState("inf/web/guest", "Starting")), nil, &detail)
	require.Equal(t, "Waiting for the checks to pass", detail.Progress)
	require.Empty(t, p.status.Problems)

	m.events <- inState("web", "Unhealthy", "CheckFailed")
	p.await("the problem", func() bool { return len(p.status.Problems) == 1 })
	row := p.rows["inf/web/guest"]
	require.Equal(t, []any{"Unhealthy", "bad", true}, []any{row.State, row.Tone, row.Reachable})
	require.Equal(t, "kubectl infra ssh web", p.status.Problems[0].Command)
	require.Equal(t, "#/guests/inf/web/guest/terminal", p.status.Problems[0].Page)
}

// A problem gets a button only if that button does exactly what the problem's command does.
func TestRemedyButtons(t *testing.T) {
	t.Parallel()
	_, p, _ := startWeb(t, oldHost, "")
	p.hub.mu.Lock()
	defer p.hub.mu.Unlock()
	subject := problem.Subject{Object: "web/guest", Kind: "Infra", Name: "web", Contract: "guest"}
	for command, want := range map[string][]string{
		"restart web/guest": {"restart"}, "move web/guest --to HOST": {"move"}, "move web/guest --abort": {"abort"},
		"undelete web/guest --award a": {"undelete"}, "undelete web-guest-old --award a": nil, "stage web/guest": nil,
	} {
		var entry Problem
		p.hub.addRemedy(&entry, &problem.Problem{Subject: subject, Command: strings.Fields(command), LostAward: "a"})
		var verbs []string
		for _, a := range entry.Actions {
			require.Equal(t, "inf/web/guest", a.Key)
			verbs = append(verbs, a.Verb)
		}
		require.Equal(t, want, verbs, command)
	}
}

// The record of an Infra with two contracts is invalid. The overviews of both guests must show that problem.
func TestProblemOfADeploymentConcernsAllItsGuests(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	web := infra("web", "Staged", condition("RecordValid", "False", "InvalidRecord"))
	m.items.Store("infras", strings.Replace(web, `"contracts":[`, `"contracts":[{"name":"db"},`, 1)+","+infra("other", "Staged", ""))
	p := m.start(t)
	p.await("the problem", func() bool { return len(p.status.Problems) == 1 })
	require.Equal(t, []string{"inf/web/db", "inf/web/guest"}, p.status.Problems[0].Guests)
	require.Equal(t, "kubectl infra resume web --republish", p.status.Problems[0].Command)
}
