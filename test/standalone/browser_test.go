//go:build e2e

package standalone

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// approveScript is JavaScript that acts as the user on the PDS's authorization pages. It returns
// the URL and the text of the current page.
const approveScript = `(password => {
	const input = document.querySelector('input[type=password]')
	if (input && !input.value) {
		Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value').set.call(input, password)
		input.dispatchEvent(new Event('input', {bubbles: true}))
	} else {
		[...document.querySelectorAll('button')].find(b => /^(Sign in|Authorize)$/i.test(b.innerText.trim()) && !b.disabled)?.click()
	}
	return location.href + ' ' + document.body?.innerText
})(%q)`

// approve opens an authorization page in Chromium, signs in and approves. It returns the address of the last page.
func (m *machine) approve(address, password string) (last string) {
	m.Helper()
	commandsIn, commands, err := os.Pipe()
	require.NoError(m, err)
	events, eventsOut, err := os.Pipe()
	require.NoError(m, err)
	browser := m.command(m.Context(), `exec chromium --headless --no-sandbox --disable-gpu --lang=en --ignore-certificate-errors `+
		`--remote-debugging-pipe --user-data-dir="$(mktemp -dp ~)"`)
	browser.ExtraFiles = []*os.File{commandsIn, eventsOut}
	require.NoError(m, browser.Start())
	require.NoError(m, errors.Join(commandsIn.Close(), eventsOut.Close()))
	defer func() { _, _, _ = commands.Close(), browser.Wait(), events.Close() }() // Chromium exits with its pipe

	type result struct {
		TargetID, SessionID string
		Result              struct{ Value string }
	}
	id, reader := 0, bufio.NewReader(events)
	var failures []string
	call := func(session, method string, params map[string]any) result {
		id++
		request := map[string]any{"id": id, "method": method, "params": params}
		if session != "" {
			request["sessionId"] = session
		}
		data, _ := json.Marshal(request)
		_, err := commands.Write(append(data, 0))
		require.NoError(m, errors.Join(err, events.SetReadDeadline(time.Now().Add(5*time.Minute))))
		for {
			data, err := reader.ReadBytes(0)
			require.NoError(m, err)
			var response struct {
				ID     int
				Result result
				Params struct {
					Entry struct{ Level, Text, URL string }
				}
			}
			require.NoError(m, json.Unmarshal(data[:len(data)-1], &response))
			if entry := response.Params.Entry; entry.Level == "error" {
				failures = append(failures, entry.Text+" "+entry.URL)
			}
			if response.ID == id {
				return response.Result
			}
		}
	}
	target := call("", "Target.createTarget", map[string]any{"url": address}).TargetID
	session := call("", "Target.attachToTarget", map[string]any{"targetId": target, "flatten": true}).SessionID
	call(session, "Log.enable", map[string]any{})
	testwait.Within(m, 3*time.Minute, "the redirect", func() error {
		time.Sleep(500 * time.Millisecond) // the page must handle each action
		page := call(session, "Runtime.evaluate", map[string]any{"expression": fmt.Sprintf(approveScript, password)}).Result.Value
		if last, _, _ = strings.Cut(page, " "); !strings.Contains(last, "code=") || strings.HasPrefix(last, "https://"+pdsHost) {
			return fmt.Errorf("the page shows %q, and the browser reported %q", page, failures)
		}
		return nil
	})
	return last
}
