package console

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// TestGuests uses the console with real guests. The subtests share one server.
func TestGuests(t *testing.T) {
	t.Parallel()
	dev := testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})
	for name, run := range map[string]func(*testing.T, *page){
		"form": testForm, "routes": testRoutes, "terminal": testTerminal, "lifecycle": testLifecycle, "backups": testBackups,
		"interrupted log": testInterruptedLog, "failed job": testLogOfAFailedJob, "kept disk": testKeptDisk,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, start(t, dev.Config))
		})
	}
}

func (p *page) createRunning(n NewGuest) GuestRow {
	var r Result
	p.must("/api/guests", n, &r)
	return p.awaitState(r.Key, "Running")
}

func testForm(t *testing.T, p *page) {
	f := p.fails(422, "nothing was created", "/api/guests", NewGuest{Name: "A b", Host: "?", CPU: "many", Memory: "4", Storage: "x", Lifetime: "1s"})
	require.Len(t, f.Fields, 6, "fields: %v", f.Fields)
	f = p.fails(422, "nothing was created", "/api/guests", NewGuest{Name: "form", Image: strings.Repeat("x", 3000), DryRun: true})
	require.Contains(t, f.Fields, "image")
	f = p.fails(422, "nothing was created", "/api/guests", NewGuest{Name: "form", Script: "echo hello"})
	require.Contains(t, f.Fields["script"], "neither #! nor #cloud-config")
	f = p.fails(422, "nothing was created", "/api/guests", NewGuest{Name: "form", Script: "#cloud-config\n["})
	require.Contains(t, f.Fields["script"], "line 2")
	for _, n := range []NewGuest{{Data: "srv"}, {Data: "/a, /b"}, {Data: "/srv\n/srv/db"}, {Data: "/srv", Lifetime: "8h"}} {
		n.Name, n.Checks = "form", "70000\n80"
		f = p.fails(422, "nothing was created", "/api/guests", n)
		require.ElementsMatch(t, []string{"data", "checks"}, slices.Collect(maps.Keys(f.Fields)))
	}

	p.await("the default account to come first", func() bool { return p.status.Account == "alice.test, bidder.test" })
	var offers Offers
	p.must("/api/offers", nil, &offers)
	host := offers.Table.Rows[0]
	var r Result
	p.must("/api/guests", NewGuest{Name: "form", Host: host.Cells[0], Memory: "1Gi", Lifetime: "8h", Script: "#!/bin/sh\ntrue", Public: true, DryRun: true}, &r)
	require.Equal(t, "kubectl infra create form --bidder "+host.Key+" --memory 1Gi --ttl 8h --user-data FILE --public", r.Command)
	require.Contains(t, r.YAML, "kind: EphemeralInfra")
	require.Contains(t, fmt.Sprint(r.Warnings), "anyone can read")
	require.NoError(t, provision.CheckNameIsFree(t.Context(), p.opts.Client, "form"), "the dry run created the guest")
}

func testLifecycle(t *testing.T, p *page) {
	row := p.createRunning(NewGuest{Name: "web", Script: "#!/bin/sh\nprintf 'hello\\033[2J\\n'"})
	require.Contains(t, p.fails(422, "", "/api/guests", NewGuest{Name: "web"}).Fields["name"], "already exists")
	p.await("the host's handle", func() bool { return strings.HasSuffix(p.rows[row.Key].Host, ".test") })
	output, end := read(t, p.dial("/api/log"+query(row)), "")
	require.Contains(t, output, "hello\x1b[2J", end)

	// A local guest shares the loopback interface, so it reaches this server.
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "served") }))
	defer service.Close()
	_, port, _ := net.SplitHostPort(service.Listener.Addr().String())
	p.fails(422, "1 to 65535", "/api/actions/open", ActionRequest{Key: row.Key, UID: row.UID, Value: "65536"})
	result := p.act("open", row, port)
	require.Empty(t, result.Warnings)
	opened := result.URL
	require.Equal(t, opened, p.act("open", row, port).URL)
	require.Equal(t, "served", fetch(t, opened))
	require.Contains(t, fetch(t, strings.Replace(opened, "//", "//x", 1)), errNotOpen.Message)

	require.Equal(t, "The stop of web was requested.", p.act("stop", row, "").Message)
	row = p.awaitState(row.Key, "Stopped")
	require.Equal(t, "kubectl infra start web", row.Power.Command)
	require.Empty(t, row.Message)
	p.act("start", row, "")
	p.awaitState(row.Key, "Running")
	testwait.Until(t, "a new login for the port", func() error {
		if got := fetch(t, opened); got != "served" {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	for range maxPorts - 1 {
		unused := unusedPort(t)
		result := p.act("open", row, unused)
		require.NotContains(t, result.Message, "serves")
		require.Contains(t, fmt.Sprint(result.Warnings), "Nothing listens on port "+unused)
	}
	p.fails(429, "only 32 open ports", "/api/actions/open", ActionRequest{Key: row.Key, UID: row.UID, Value: unusedPort(t)})
	require.Equal(t, opened, p.act("open", row, port).URL)
	p.act("close", row, port)
	require.Contains(t, fetch(t, opened), errNotOpen.Message)
	opened = p.act("open", row, port).URL

	for _, verb := range []string{"stop", "delete", "backup", "restore", "move", "open", "resume"} {
		p.fails(409, "nothing was changed", "/api/actions/"+verb, ActionRequest{Key: row.Key, UID: "other", Confirm: "web"})
	}
	for _, verb := range []string{"delete", "restore", "move", "abort"} {
		p.fails(422, "type the guest's name", "/api/actions/"+verb, ActionRequest{Key: row.Key, UID: row.UID, Confirm: "we"})
	}
	p.act("delete", row, "")
	var undelete Action
	p.await("the deletion and the kept disk", func() bool {
		for _, disk := range p.status.KeptDisks.Rows {
			if disk.Cells[0] == "web" {
				undelete = disk.Actions[0]
			}
		}
		return p.rows[row.Key].Key == "" && undelete.Key == row.Key
	})
	require.Contains(t, fetch(t, opened), errNotOpen.Message)

	p.fails(422, "reload the page", "/api/actions/undelete", ActionRequest{Key: undelete.Key})
	p.must("/api/actions/undelete", ActionRequest{Key: undelete.Key, Value: undelete.Value}, &Result{})
	row = p.awaitState(row.Key, "Running")
	p.fails(422, "type the guest's name", "/api/actions/undelete", ActionRequest{Key: row.Key, UID: row.UID, Value: undelete.Value, Confirm: "we"})
	p.fails(409, "nothing was changed", "/api/actions/undelete", ActionRequest{Key: row.Key, UID: "other", Value: undelete.Value, Confirm: "web"})
}

// unusedPort reserves a port on which nothing listens.
func unusedPort(t *testing.T) string {
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	return port
}

// fetch gets a page of an opened port as a browser does, which resolves RANDOM.localhost by itself.
func fetch(t *testing.T, address string) string {
	u, err := url.Parse(address)
	require.NoError(t, err)
	r, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://127.0.0.1:"+u.Port(), http.NoBody)
	require.NoError(t, err)
	r.Host, r.Close = u.Host, true
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return strings.TrimSpace(string(body))
}

func testTerminal(t *testing.T, p *page) {
	row := p.createRunning(NewGuest{Name: "shell", Memory: "768Mi", Script: "#!/bin/sh\nhead -c 300000 /dev/zero"})
	log, end := read(t, p.dial("/api/log"+query(row)), "") // A control character counts as one byte.
	require.Equal(t, 300000, strings.Count(log, "\x00"))
	require.Contains(t, end, "complete")

	conn := p.dial("/api/terminal" + query(row) + "&cols=100&rows=30")
	typeIn := func(keys string) { require.NoError(t, conn.WriteMessage(websocket.BinaryMessage, []byte(keys))) }
	typeIn("stty size\n")
	read(t, conn, "30 100")
	require.NoError(t, conn.WriteJSON(Control{Type: "resize", Cols: 5000, Rows: 40}))
	typeIn("until stty size | grep '^40 '; do :; done; echo $((6*7))done\n")
	output, _ := read(t, conn, "42done")
	require.Contains(t, output, "40 1000")

	// Without acknowledgements, the output must pause at exactly the limit. Ctrl-C must still work.
	typeIn("yes\n")
	for received := 0; received != maxUnacknowledged; {
		_, data, err := conn.ReadMessage()
		require.NoError(t, err)
		received += len(data)
		require.LessOrEqual(t, received, maxUnacknowledged)
	}
	typeIn("\x03")
	require.NoError(t, conn.WriteJSON(Control{Type: "ack", Bytes: 1}))
	_, data, err := conn.ReadMessage()
	require.NoError(t, err)
	require.Len(t, data, 1)
	require.NoError(t, conn.WriteJSON(Control{Type: "ack", Bytes: maxUnacknowledged}))
	read(t, conn, "# ")

	for range maxStreams - 1 {
		read(t, p.dial("/api/terminal"+query(row)), "# ")
	}
	_, end = read(t, p.dial("/api/terminal"+query(row)), "")
	require.Contains(t, end, "only 16 open terminals")
	typeIn("exit 3\n")
	_, end = read(t, conn, "")
	require.Equal(t, "The shell has exited with status 3.", end)
	read(t, p.dial("/api/terminal"+query(row)), "# ")

	hosted := func(label string) GuestRow {
		var action Action
		p.await("the button "+label, func() bool {
			return p.hosting.Shown && slices.ContainsFunc(p.hosting.Tables[2].Rows, func(r Row) bool {
				if strings.Contains(r.Cells[3], "768Mi") {
					action = r.Actions[0]
					require.Regexp(t, `^\w{8} \d+[sm]$`, r.Cells[1]+" "+r.Cells[4])
				}
				return action.Label == label
			})
		})
		if label == "Suspend" {
			require.Contains(t, action.Title, "Suspend "+action.Key[:8]+" of ")
		}
		return GuestRow{Key: action.Key, UID: action.UID}
	}
	guest := hosted("Suspend")
	p.fails(422, "reason is required", "/api/actions/suspend", ActionRequest{Key: guest.Key, UID: guest.UID})
	p.act("suspend", guest, "spam")
	require.Nil(t, p.awaitState(row.Key, "Suspended").Power)
	p.act("resume", hosted("Resume"), "")
	p.awaitState(row.Key, "Running")
}

func testBackups(t *testing.T, p *page) {
	d, err := provision.LastingDeployment(&provision.LastingOptions{Name: "db", DataPaths: []string{"/srv/db"}})
	require.NoError(t, err)
	_, err = provision.Create(t.Context(), p.opts.Client, d, false)
	require.NoError(t, err)
	row := p.awaitState("inf/db/guest", "Running")
	require.Equal(t, "kubectl infra backup db", p.act("backup", row, "").Command)
	var restore Action
	p.await("the backup", func() bool {
		var b Backups
		p.must("/api/backups"+query(row), nil, &b)
		i := slices.IndexFunc(b.Table.Rows, func(r Row) bool { return strings.HasPrefix(r.Cells[3], "Manual") })
		if i >= 0 {
			restore = b.Table.Rows[i].Actions[0]
		}
		return i >= 0
	})
	require.Equal(t, "Restore db", restore.Title)
	require.Equal(t, "db required no change.", p.act("move", row, row.Host).Message)
	require.Equal(t, "kubectl infra restore db --from "+restore.Value, p.act("restore", row, restore.Value).Command)
	d, err = p.opts.Client.Deployment(t.Context(), d.Target)
	require.NoError(t, err)
	require.Equal(t, restore.Value, d.Spec.Contracts[0].Data.From)
	p.awaitState(row.Key, "Moving")
	p.awaitState(row.Key, "Running")
}
