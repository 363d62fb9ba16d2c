//go:build e2e

package console

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

// One of three guests has a problem. The list must filter and sort, and must lead to the remedy without a command.
func TestListLeadsToTheRemedy(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.infra("create", "api")
	e.infra("create", "blog")
	e.infra("expose", "blog", "8080", "--host", "news.localhost")
	e.create("worker", `printf '10%%\r100%%\n\033[1;31merror\033[0m: no queue\n'; exit 1`, "--wait=false")
	e.open(e.dev.Kubeconfig)
	rows := func(want string) {
		t.Helper()
		e.Wait(fmt.Sprintf(`[...document.querySelectorAll('#guests th a')].map(a => a.innerText).join(' ') === %q`, want))
	}
	e.seeIn("#problem-line", "worker")
	rows("api blog worker")
	e.TabTo("Sort by")
	e.Type("By s")
	rows("worker api blog")
	e.AuditLayouts("guests-problem")
	e.Fill("Filter", "NEWS running")
	rows("blog")
	e.Fill("Filter", "nothing")
	e.See("No guest matches")

	e.Click("worker")
	e.seeIn("#guest-tables", "Configured")
	e.seeIn("#meters", "% of")
	require.NotContains(t, e.Text(), "infra logs")
	require.NotContains(t, e.Text(), "BidderFound")
	e.Click("Healthy conditions")
	e.See("BidderFound")
	e.AuditLayouts("overview-problem")
	e.Click("Read the log")
	e.seeIn("#log .red.bold", "error")
	e.seeIn("#log", "100%\nerror: no queue")
	require.NotContains(t, e.Text(), "10%")
	e.AuditLayouts("log-colors")
}

// Output arrives whole, or character by character. Only colors and carriage returns may have an effect.
func TestLogRendering(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.open(e.dev.Kubeconfig)
	render := func(writes, result string) string {
		return testbrowser.Eval[string](e.Page, `import('/js/logview.js').then(({LogView}) => {
			const box = document.createElement('pre'), view = new LogView(box)
			for (const text of `+writes+`) view.write(text)
			for (const span of box.querySelectorAll('[class]')) span.textContent = span.className + '(' + span.textContent + ')'
			return String(`+result+`)
		})`)
	}
	for output, want := range map[string]string{
		"a\r\nb\r\x1b[Kc\x1b[1Gd\r\n":                           "a\nd\n",
		"\x1b[92mok\x1b(B\x1b[m\t😀":                             "green(ok)\t😀",
		"\x1b[38;5;196ma\x1b[38;2;0;1;200mb\x1b[0;48;5;31;8mc":  "red(a)blue(b)c",
		"kept\n\x1b[A\x1b[2J\x1b[?25lnext":                      "kept\nnext",
		"\x1b]0;title\x07\b\u202e\u009b" + markup + `\u001b[1m`: `\u001b]0;title\u0007\u0008\u202e\u009b` + markup + `\u001b[1m`,
	} {
		encoded, err := json.Marshal(output)
		require.NoError(t, err)
		text := string(encoded)
		require.Equal(t, want, render("["+text+"]", "box.textContent"))
		require.Equal(t, want, render(text, "box.textContent"))
	}
	require.Equal(t, "true", render(`['\x1b[31ma\x1b[32mb'.repeat(80000)]`, "box.querySelectorAll('*').length < 21000"))
}

// The terminal must handle UTF-8 and wide characters, copy a selection, fill the window, and guard its shell against a reload.
func TestWorkInTheTerminal(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.infra("create", "web")
	e.open(e.dev.Kubeconfig)
	e.Click("web")
	frame := e.terminal()
	// The terminal reports the cursor's column after an emoji.
	e.Type(`printf '\360\237\230\200\033[6n'; read -sd R at; echo "column ${at#*;} in $(locale charmap)"` + "\n")
	frame.See("column 3 in UTF-8")

	testbrowser.Eval[bool](frame, `(() => {
		addEventListener('copy', event => window.copied = event.clipboardData.getData('text/plain'))
		const row = [...document.querySelector('.xterm-rows').children].find(r => r.innerText.includes('UTF-8')), {x, y} = row.getBoundingClientRect()
		for (const type of ['mousedown', 'mouseup']) row.dispatchEvent(new MouseEvent(type, {bubbles: true, detail: 3, clientX: x + 5, clientY: y + 5}))
		return true
	})()`)
	e.Ctrl("C")
	frame.Wait("window.copied?.includes('column 3')")

	const share = "document.querySelector('iframe').clientHeight / innerHeight"
	e.Wait(share + " > 0.75")
	e.Click("Full screen")
	e.Wait(share + " > 0.9 && document.fullscreenElement")
	e.AuditLayouts("full-screen")
	e.Click("Exit full screen")
	e.See("Overview")

	const mayLeave = "dispatchEvent(new Event('beforeunload', {cancelable: true}))"
	require.False(t, testbrowser.Eval[bool](e.Page, mayLeave))
	e.Wait("!document.fullscreenElement")
	e.Click("Disconnect")
	e.Wait(mayLeave)
}
