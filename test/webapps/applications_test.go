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

// code-server sets a cookie with a Domain, and checks the Origin of its WebSockets.
func testCodeServer(e env) {
	e.inGuest(`echo draft >notes.txt
		mkdir -p data/User
		echo '{"files.autoSave": "off", "chat.disableAIFeatures": true}' >data/User/settings.json`)
	e.serve("env PASSWORD=sesame EXTENSIONS_GALLERY={} code-server --disable-telemetry --disable-update-check --disable-workspace-trust " +
		"--user-data-dir data --bind-addr 127.0.0.1:" + e.port)
	link := e.expose()
	page := e.browse(link)
	page.Wait(`document.activeElement.type === 'password'`)
	page.Type("sesame" + testbrowser.Enter)
	page.Wait(`document.querySelector('.monaco-workbench')`)
	page.Open("https://" + link.Host + "/?payload=" + url.QueryEscape(`[["openFile","vscode-remote:///root/`+e.host+`/notes.txt"]]`))
	page.Wait(`document.activeElement.closest('.monaco-editor')?.innerText.includes('draft')`)
	page.Type("final ")
	page.See("final draft")
	page.Ctrl("s")
	testwait.Until(e, "the saved file", func() error {
		if text := e.inGuest("cat notes.txt"); text != "final draft" {
			time.Sleep(time.Second)
			return fmt.Errorf("the file contains %q", text)
		}
		return nil
	})
}

// JupyterLab accepts only localhost as its name, and compares Origin and Referer with that name.
func testJupyterLab(e env) {
	e.inGuest(`echo '{"nbformat": 4, "nbformat_minor": 4, "metadata": {"kernelspec": {"name": "python3", "display_name": "Python"}},
		"cells": [{"cell_type": "code", "metadata": {}, "execution_count": null, "outputs": [], "source": "1234 * 5678"}]}' >product.ipynb`)
	e.serve("env JUPYTER_TOKEN=sesame jupyter lab --allow-root --no-browser --LabApp.extension_manager=readonly --port " + e.port)
	page := e.browse(e.expose())
	page.See("403")
	page.Open(e.expose("--as-localhost").String() + "lab/tree/product.ipynb?token=sesame")
	page.See("1234 * 5678")
	page.Activate()
	testbrowser.Eval[bool](page, `document.querySelector('.jp-Notebook .cm-content').focus(); true`)
	page.See("Python 3 (ipykernel) | Idle") // Before the kernel is attached, a run only opens a dialog.
	page.Ctrl(testbrowser.Enter)
	page.See("7006652")
}

// The browser requests all 600 modules at once. Vite then reports an edit over its WebSocket.
func testVite(e env) {
	e.inGuest(`echo '<body><script type="module" src="/main.js"></script>' >index.html
		for i in $(seq 600); do
			echo 'window.loaded = (window.loaded ?? 0) + 1' >module$i.js
			echo "import './module$i.js'"
		done >main.js
		echo 'document.body.append(loaded + " modules")' >>main.js`)
	e.serve(fmt.Sprintf("node %q --host 127.0.0.1 --port %s", e.path("test/webapps/node_modules/.bin/vite"), e.port))
	page := e.browse(e.expose())
	page.See("Blocked request")
	page.Open(e.expose("--as-localhost").String())
	page.See("600 modules")
	e.inGuest(`echo 'document.body.append(" and an edit")' >>main.js`)
	page.See("600 modules and an edit")
}

// git sends its password only after a challenge. The guest refuses a request that still has the password.
func testGit(e env) {
	e.inGuest(`git init --quiet --bare --initial-branch=main repo
		git -C repo config http.receivepack true
		mkdir cgi-bin
		printf '#!/bin/sh\ntest -z "$HTTP_AUTHORIZATION" && exec git http-backend\n' >cgi-bin/git
		chmod +x cgi-bin/git`)
	e.serve("env GIT_PROJECT_ROOT=$PWD GIT_HTTP_EXPORT_ALL=1 busybox httpd -f -p 127.0.0.1:" + e.port)
	link, dir := e.expose(), e.TempDir()
	remote := func(password string) string { return "https://me:" + password + "@" + link.Host + "/cgi-bin/git/repo" }
	git := func(args ...string) []string {
		return append([]string{
			"-C", dir, "-c", "user.name=Me", "-c", "user.email=me@example.net",
			"-c", "http.sslCAInfo=" + e.front.caFile, "-c", "http.curloptResolve=" + link.Host + ":127.0.0.1",
		}, args...)
	}
	refusal, err := e.command("git", git("clone", remote("wrong"), ".")...).CombinedOutput()
	require.Error(e, err)
	require.Contains(e, string(refusal), "Authentication failed")
	e.output(e.command("git", git("clone", remote(link.Query().Get("token")), ".")...))
	e.output(e.command("git", git("commit", "--allow-empty", "--message", "Pushed with a token")...))
	e.output(e.command("git", git("push", "origin", "HEAD:main")...))
	require.Equal(e, "Pushed with a token", e.inGuest("git -C repo log --format=%s"))
}

// Over HTTP/1.1, six event streams take all of a browser's connections. The service drops each path that it does not know.
func testEventStreams(e env) {
	e.inGuest(`printf %s 'let streams = 0
		require("http").createServer((request, response) => {
			if (request.url === "/events") response.setHeader("Content-Type", "text/event-stream").write("data: stream " + ++streams + ".\n\n")
			else if (request.url === "/write") request.pipe(response)
			else if (request.url.split("?")[0] !== "/") request.destroy()
			else response.setHeader("Content-Type", "text/html").end("<body><script>new EventSource(\"/events\").onmessage = e => document.body.append(e.data)</script>")
		}).listen(process.argv[2], "127.0.0.1")' >server.js`)
	e.serve("node server.js " + e.port)
	link := e.expose()
	first := e.browse(link)
	first.See("stream 1.")
	testbrowser.Eval[bool](first, `window.dropped = 0; (async () => { for (;;) dropped += (await fetch('/drop')).status === 502 })(); true`)
	for i := 2; i <= 10; i++ {
		address := fmt.Sprintf("https://%s/?tab=%d", link.Host, i)
		testbrowser.Eval[bool](first, fmt.Sprintf("document.body.innerHTML = '<a target=_blank href=%q>Next</a>'; true", address))
		first.Activate()
		first.Click("Next")
		tab := first.Tab(address)
		tab.See(fmt.Sprintf("stream %d.", i))
		require.Equal(e, "saved", testbrowser.Eval[string](tab, `fetch('/write', {method: 'POST', body: 'saved'}).then(r => r.text())`))
	}
	first.Wait("dropped > 1")
}
