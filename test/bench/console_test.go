package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// shownScript sets window.shown to a promise. The promise returns the time, in Unix microseconds,
// at which a change of the element first satisfies the condition.
const shownScript = `window.shown = new Promise(resolve => {
	const element = document.querySelector(%q)
	new MutationObserver((_, observer) => {
		if (!(%s)) return
		observer.disconnect()
		element.getBoundingClientRect() // Include the layout.
		resolve(Math.round(1000 * (performance.timeOrigin + performance.now())))
	}).observe(element, {subtree: true, childList: true, characterData: true})
}), true`

var consoleRows []measure.Row

// BenchmarkConsole measures how quickly the console shows a change and a terminal's output in Chromium.
func BenchmarkConsole(b *testing.B) {
	build(b)
	e := startDev(b, "--guests=local")
	require.NoError(b, e.requestShell(b.Context(), "shell"))
	ui := exec.CommandContext(b.Context(), program("kubectl-infra"), "ui", "--no-open", "--kubeconfig", e.kubeconfig())
	out, err := ui.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, ui.Start())
	b.Cleanup(func() { _ = ui.Wait() }) // The benchmark's context kills the command.
	link, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(b, err)
	page := testbrowser.Start(b, testbrowser.Options{})
	page.Open(strings.TrimSpace(link))

	page.Click("Terminal shell")
	frame := page.Frame("terminal/frame.html")
	frame.See("root@")
	consoleRows = []measure.Row{echoRow(b, e, page, frame), floodRow(b, page, frame)}
	page.Click("Guests")
	consoleRows = append(consoleRows, updateRow(b, e, page))
	for _, row := range consoleRows {
		row.Log(b)
	}
}

// untilShown returns the time from the start of an action until an element of the page satisfies a JavaScript condition.
func untilShown(page *testbrowser.Page, selector, condition string, action func()) time.Duration {
	testbrowser.Eval[bool](page, fmt.Sprintf(shownScript, selector, condition))
	begin := time.Now()
	action()
	return time.UnixMicro(testbrowser.Eval[int64](page, "shown")).Sub(begin)
}

// delayRow compares a result with its baseline plus the delay that the goal allows.
func delayRow(what string, ours measure.Times, baseline string, theirs measure.Times, allowed time.Duration, where string) measure.Row {
	return measure.Row{
		What: what, Ours: ours.String(), Theirs: fmt.Sprintf("%s: %s", baseline, theirs),
		Ratio: ratio(ours.Median(), theirs.Median()), Goal: measure.Allowing(theirs.Median(), allowed), Where: where,
	}
}

func echoRow(b *testing.B, e *env, page, frame *testbrowser.Page) measure.Row {
	b.Helper()
	ssh := exec.CommandContext(b.Context(), program("kubectl-infra"), "ssh", "shell", "c0", "--kubeconfig", e.kubeconfig())
	ssh.Env = append(os.Environ(), "HOME="+b.TempDir())
	terminal, err := pty.StartWithSize(ssh, &pty.Winsize{Rows: 24, Cols: 120})
	require.NoError(b, err)
	// Closing the terminal is not enough, because the command ignores SIGHUP under nohup.
	defer func() { _, _, _ = ssh.Process.Signal(syscall.SIGTERM), ssh.Wait(), terminal.Close() }()
	output := bufio.NewReader(terminal)
	_, err = output.ReadString('#')
	require.NoError(b, err)
	samples := measure.Turns(b, 5, 50,
		func(_ context.Context, i int) (time.Duration, error) {
			time.Sleep(100*time.Millisecond + time.Duration(i)*time.Millisecond/3) // Vary the position within the browser's frame.
			return untilShown(frame, ".xterm-rows", fmt.Sprintf("element.textContent.includes('x'.repeat(%d))", i+1), func() { page.Type("x") }), nil
		},
		measure.Timed(func(context.Context, int) error {
			_, written := terminal.WriteString("x")
			_, read := output.ReadString('x')
			return errors.Join(written, read)
		}))
	page.Ctrl("u")
	return delayRow("Key to echo", samples[0], "`kubectl infra ssh`", samples[1], 30*time.Millisecond,
		"the browser's input events, two messages between the frame and the page, and the wait for the next animation frame")
}

func floodRow(b *testing.B, page, frame *testbrowser.Page) measure.Row {
	b.Helper()
	samples := measure.Turns(b, 0, 5, func(context.Context, int) (time.Duration, error) {
		page.Type("yes\n")
		frame.Wait("!document.querySelector('.xterm-rows').textContent.includes('root@')")
		time.Sleep(2 * time.Second) // Let the flood fill every buffer.
		return untilShown(frame, ".xterm-rows", "element.textContent.includes('root@')", func() { page.Ctrl("c") }), nil
	})[0]
	return measure.Row{
		What: "Ctrl-C during a flood", Ours: samples.String(), Theirs: "the budget: 2s", Ratio: ratio(samples.Median(), 2*time.Second), Goal: "≤ 1",
		Where: "xterm.js must first draw the output that is already in SSH's window and in the console's buffer",
	}
}

// updateRow declares 1,000 staged guests, and then changes the size of one guest repeatedly.
func updateRow(b *testing.B, e *env, page *testbrowser.Page) measure.Row {
	b.Helper()
	infras := e.client.SocialwebV1alpha1().Infras()
	for i := range 200 {
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("many-", i)}, Spec: v1alpha1.InfraSpec{Private: new(true)}}
		for j := range 5 {
			infra.Spec.Contracts = append(infra.Spec.Contracts, v1alpha1.Contract{Name: fmt.Sprint("c", j)})
		}
		_, err := infras.Create(b.Context(), infra, metav1.CreateOptions{})
		require.NoError(b, err)
	}
	page.Wait(`document.querySelectorAll('tr[data-key^="inf/many-"]').length === 1000`)
	w, err := infras.Watch(b.Context(), byName("many-0"))
	require.NoError(b, err)
	defer w.Stop()
	var watched measure.Times
	shown := measure.Turns(b, 5, 30, func(ctx context.Context, i int) (time.Duration, error) {
		time.Sleep(200 * time.Millisecond) // Let the controller's status write pass.
		size := fmt.Sprint(i+1, "Gi")
		return untilShown(page, `tr[data-key="inf/many-0/c0"]`, fmt.Sprintf("element.textContent.includes(%q)", size), func() {
			begin := time.Now()
			patch := fmt.Appendf(nil, `{"spec":{"contracts":[{"name":"c0","resources":{"memory":%q}}]}}`, size)
			changed, err := infras.Patch(ctx, "many-0", types.StrategicMergePatchType, patch, metav1.PatchOptions{})
			require.NoError(b, err)
			for event := range w.ResultChan() {
				if event.Object.(*v1alpha1.Infra).Generation == changed.Generation {
					break
				}
			}
			watched = append(watched, time.Since(begin))
		}), nil
	})[0]
	return delayRow("Change to updated row, with 1,000 guests", shown, "a watch", watched[5:], 200*time.Millisecond,
		"the server's batch of events, and the page's sorting and layout")
}

func consoleSection() *measure.Section {
	return &measure.Section{
		Title: measure.Console, Rows: consoleRows,
		Intro: fmt.Sprintf("Measured on %s:\n`kubectl infra ui` in headless Chromium, against `infra-apiserver dev --guests=local`.", machine),
	}
}
