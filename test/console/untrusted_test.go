//go:build e2e

package console

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// markup would create elements with the class x if a page treated it as HTML.
const markup = `<img class=x src=x><a class=x href=//localhost>`

// addMarkup puts markup into all messages and handles. It also adds the conditions of three problems.
func addMarkup(path, document string) string {
	condition := func(kind, status, reason string) string {
		return fmt.Sprintf(`{"type":%q,"status":%q,"reason":%q,"message":"run rm -r /"},`, kind, status, reason)
	}
	var added string
	switch {
	case strings.HasSuffix(path, "/atprotorepos"):
		added = condition("Orphans", "True", "Found") + condition("SessionExpiring", "True", "Soon")
	case strings.HasSuffix(path, "/infras"):
		added = condition("OnHold", "True", "RepositoryRolledBack")
	}
	document = strings.ReplaceAll(document, `"conditions":[{`, `"conditions":[`+added+`{`)
	return strings.NewReplacer(`"message":"`, `"message":"`+markup, `"handle":"`, `"handle":"`+markup).Replace(document)
}

// The strings of hosts, accounts and guests contain markup. Each screen must show the markup as text.
func TestMarkupStaysText(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.create("web", "echo '"+markup+`'; printf '\033[31mred\n'`)
	// The API rejects markup in an offer, so the test writes the record directly. A staged guest makes that account known as a host.
	_, err := e.dev.Repo.PutRecord(t.Context(), atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"}, map[string]any{
		"$type": lexicons.MarketOffering, "region": markup, "images": []any{map[string]any{"name": markup}},
		"refreshedAt": time.Now().UTC().Format(time.RFC3339), "keepUnreachableSeconds": int64(30 * 86400),
	}, atproto.Swap{})
	require.NoError(t, err)
	staged := testinfra.New("staged", markup)
	staged.Spec.Contracts[0].BidderDIDs = []string{e.dev.PDS.DID}
	_, err = e.dev.Client.SocialwebV1alpha1().Infras().Create(t.Context(), staged, metav1.CreateOptions{})
	require.NoError(t, err)
	e.open(e.startFront(addMarkup).kubeconfig)
	isText := func(selector, screen string) {
		t.Helper()
		e.seeIn(selector, markup)
		require.Zero(t, testbrowser.Eval[int](e.Page, `document.querySelectorAll('.x, a[href*="//"]').length`), screen)
		e.AuditLayouts("markup-" + screen)
	}
	e.seeIn("#account", markup)

	e.Click("Problems")
	isText("#problems", "problems")
	e.See("list the orphans", "Log in again", "web: RepositoryRolledBack", "infra resume web --republish")
	commands := testbrowser.Eval[[]string](e.Page, `[...document.querySelectorAll('#problems code')].map(c => c.innerText)`)
	require.GreaterOrEqual(t, len(commands), 3)
	require.NotRegexp(t, `<|rm -r`, strings.Join(commands, "\n"))

	e.Click("Guests")
	e.Click("web")
	isText("#guest-tables", "overview")
	e.Click("Log")
	e.seeIn("#log", "red")
	isText("#log", "log")
	require.NotContains(t, e.Text(), "\x1b")

	e.Click("Hosting")
	e.Click("Suspend")
	e.Fill("Reason", markup+testbrowser.Enter)
	e.See("Suspended: " + markup)
	isText("#hosting-tables", "hosting")
	e.Click("Guests")
	e.seeIn(state("web"), "On hold")
	isText("#guests", "guests")
	e.Click("Offers")
	e.Click("Load offers")
	isText("#offer-tables", "offers")
}

// A guest prints markup, a link and a title in its terminal. The frame must show only text, and
// must have no access to the page, the token or the network. A URL must not start a shell.
func TestTerminalIsIsolated(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.create("web", `printf '%s\n\033]8;;http://localhost/\007linked\033]8;;\007\033]0;renamed\007\n' '`+markup+`' >/output`)
	e.open(e.dev.Kubeconfig)
	origin := testbrowser.Eval[string](e.Page, "location.origin")
	e.Open("about:blank")
	e.Open(origin + "/#/guests/inf/web/guest/terminal")
	e.See("Live", "Not connected")
	require.Zero(t, testbrowser.Eval[int](e.Page, "frames.length"))

	frame := e.terminal()
	e.Type("cat /output\n")
	frame.See(markup, "linked")
	require.Zero(t, testbrowser.Eval[int](frame, `document.querySelectorAll('.x, a, [class*=xterm-underline]').length`))
	require.NotContains(t, testbrowser.Eval[string](e.Page, "document.title"), "renamed")
	frame.Audit("terminal")
	e.AuditLayouts("terminal")

	for expression, want := range map[string]string{
		"localStorage.length": "SecurityError", "parent.document.title": "SecurityError", `fetch('/api/session')`: "Failed to fetch",
	} {
		_, err := testbrowser.Try[any](frame, expression)
		require.ErrorContains(t, err, want, expression)
	}
	testwait.Until(t, "the policy to report the fetch", func() error {
		if errs := frame.TakeErrors(); len(errs) == 0 {
			return errors.New("the frame has reported no error")
		}
		return nil
	})
	_, err := testbrowser.Try[any](e.Page, `document.createElement('p').innerHTML = '<b></b>'`)
	require.ErrorContains(t, err, "TrustedHTML")
	e.TakeErrors()

	// Ctrl-C must end a flood. Screen reader mode must expose the output as a list.
	e.Type("yes flood\n")
	frame.See("flood\nflood")
	e.Ctrl("c")
	e.Type("echo $((6 * 7))th\n")
	frame.See("42th")
	e.leaveTerminal()
	e.Click("Screen reader mode")
	frame.Wait(`document.querySelector('[role=list]')?.textContent.includes('42th')`)
}
