//go:build e2e

package webapps

import (
	"fmt"
	"net/url"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// browseWithWorker serves a site that registers the given service worker. It opens the site with a
// link named "first", and returns once the worker is active. The script must not contain a single quote.
func (e env) browseWithWorker(script string) (*testbrowser.Page, *url.URL) {
	e.inGuest(`echo '<body>From the guest<script>navigator.serviceWorker.register("/worker.js")</script>' >index.html
		echo '` + script + `' >worker.js`)
	e.serve("busybox httpd -f -p 127.0.0.1:" + e.port)
	e.expose()
	link := e.link("share", e.host, "--name", "first")
	page := e.browse(link)
	testbrowser.Eval[bool](page, `navigator.serviceWorker.ready.then(() => true)`)
	return page, link
}

// revokeFirstLink revokes the link of browseWithWorker, and waits until the gateway refuses the page's requests.
func (e env) revokeFirstLink(page *testbrowser.Page) {
	e.infra("share", e.host, "--revoke", "first")
	page.Wait(`fetch('/', {cache: 'no-store'}).then(r => window.refused = r.status === 401) && window.refused`)
}

// A service worker answers every navigation, and the browser's link is revoked. A new link must work,
// and the site must keep its storage and regain its worker.
func testServiceWorker(e env) {
	page, link := e.browseWithWorker(`oninstall = () => skipWaiting()
		onfetch = e => { if (e.request.mode === "navigate") e.respondWith(new Response("From the worker")) }`)
	home := "https://" + link.Host
	testbrowser.Eval[string](page, `localStorage.note = 'kept'`)
	page.Open(home)
	page.See("From the worker")
	// Chromium can stop checking the worker for updates if a tab leaves a page within its first second.
	page.Wait(`performance.now() > 3000`)
	e.revokeFirstLink(page)

	page.Open(e.link("share", e.host).String())
	page.See("From the guest")
	require.Equal(e, 200, testbrowser.Eval[int](page, `fetch('/', {cache: 'no-store'}).then(r => r.status)`))
	testwait.Until(e, "the site's own worker", func() error {
		time.Sleep(3 * time.Second) // Each navigation postpones the browser's check for an update.
		if page.Open(home); page.Text() != "From the worker" {
			return fmt.Errorf("the page shows %q", page.Text())
		}
		return nil
	})
	require.Equal(e, "kept", testbrowser.Eval[string](page, "localStorage.note"))
}

// The browser replaces a slow worker just as it has answered a new link, before the tab has loaded that answer.
func testSlowServiceWorker(e env) {
	page, _ := e.browseWithWorker(`const later = () => new Promise(resolve => setTimeout(resolve, 3000, new Response("From the worker")))
		onfetch = e => { if (e.request.mode === "navigate") e.respondWith(later()) }`)
	e.revokeFirstLink(page)
	link := e.link("share", e.host)

	// A busy tab loads the answer late, as it does on a slow machine.
	testbrowser.Eval[bool](page, `setTimeout(() => { for (const end = Date.now() + 4000; Date.now() < end;); }, 2500); true`)
	testbrowser.Eval[bool](page, `navigator.serviceWorker.ready.then(worker => { setTimeout(() => worker.update(), 1000); return true })`)
	page.Open(link.String())
	page.Wait(`location.pathname === '/' && !location.search`)
	require.Equal(e, 200, testbrowser.Eval[int](page, `fetch('/', {cache: 'no-store'}).then(r => r.status)`))
}

// A service worker answers a link that is revoked. The tab must show the gateway's refusal, and then stay on that page.
func testRevokedLinkBehindServiceWorker(e env) {
	// The worker's page can be replaced at any moment, so it records that it was shown, and asks for the update itself.
	page, link := e.browseWithWorker(`const update = "navigator.serviceWorker.ready.then(worker => setTimeout(() => worker.update(), 1000))"
		const body = "<script>localStorage.intercepted = true; " + update + "</script>"
		onfetch = e => { if (e.request.mode === "navigate") e.respondWith(new Response(body, {headers: {"Content-Type": "text/html"}})) }`)
	e.revokeFirstLink(page)

	page.Open(link.String())
	page.See("your link is missing, expired or revoked")
	require.True(e, testbrowser.Eval[bool](page, `Boolean(localStorage.intercepted)`), "the site's worker did not answer the link")

	// The passive worker looks at the tab twice a second. A reload would remove the mark.
	testbrowser.Eval[bool](page, `window.marked = true`)
	page.Wait(`performance.now() > 3000`)
	require.True(e, testbrowser.Eval[bool](page, `Boolean(window.marked)`), "the tab was reloaded again")
}
