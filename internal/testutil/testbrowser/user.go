package testbrowser

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// These are keys for Type.
const (
	Enter  = kb.Enter
	Escape = kb.Escape
	F6     = kb.F6
)

// nameOf is a JavaScript function that returns a control's label or text.
const nameOf = `(e => (e.ariaLabel ?? e.labels?.[0]?.innerText ?? e.innerText ?? '').trim())`

// Control returns a JavaScript expression for the visible control whose label or text is name,
// or else starts with name. If a dialog is open, the control must be in that dialog.
func Control(name string) string {
	return fmt.Sprintf(`[...(document.querySelector(':modal') ?? document).querySelectorAll('a, button, input, select, textarea, summary')]
		.filter(e => e.checkVisibility() && %s(e).startsWith(%q)).sort((a, b) => (%[1]s(b) === %[2]q) - (%[1]s(a) === %[2]q))[0]`, nameOf, name)
}

// Open loads a URL.
func (p *Page) Open(url string) {
	p.t.Helper()
	p.do(chromedp.Navigate(url))
}

// Activate brings a tab back to the front.
func (p *Page) Activate() {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, page.BringToFront, cdp.Empty{})
	require.NoError(p.t, err)
}

// Text returns the visible text.
func (p *Page) Text() string {
	text, _ := Try[string](p, "document.body.innerText") // A page that is still loading has no text.
	return text
}

// Wait waits until a JavaScript expression is truthy.
func (p *Page) Wait(expression string) {
	p.t.Helper()
	testwait.Until(p.t, expression, func() error {
		ok, err := Try[bool](p, "Boolean("+expression+")")
		if err == nil && !ok {
			return fmt.Errorf("the page shows:\n%s", p.Text())
		}
		return err
	})
}

// See waits until all of the texts are visible.
func (p *Page) See(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.Wait(fmt.Sprintf(`document.body.innerText.replaceAll('\u00a0', ' ').includes(%q)`, text))
	}
}

// Click waits until the named control is enabled, and clicks it with the mouse. If the page moves the control
// at that moment, Click discards the click and aims again.
func (p *Page) Click(name string) {
	p.t.Helper()
	testwait.Until(p.t, "a click reaches "+name, func() error {
		p.waitEnabled(name)
		at := Eval[[2]float64](p, `(find => {
			window.testClick = {missed: false, guard: new AbortController()}
			addEventListener('click', event => {
				if (find()?.contains(event.target)) return
				testClick.missed = true
				event.preventDefault()
				event.stopImmediatePropagation()
			}, {capture: true, once: true, signal: testClick.guard.signal})
			find().scrollIntoView({block: 'center'})
			const r = find().getClientRects()[0]
			return [r.x + r.width / 2, r.y + r.height / 2]
		})(() => `+Control(name)+`)`)
		p.do(chromedp.MouseClickXY(at[0], at[1]))
		// The expression fails only if the click has opened another page.
		if missed, _ := Try[bool](p, "testClick.guard.abort(), testClick.missed"); missed {
			return errors.New("another element is at the control's position")
		}
		return nil
	})
}

func (p *Page) waitEnabled(name string) {
	p.t.Helper()
	p.Wait(Control(name) + `?.matches(':not(:disabled, [aria-disabled=true])')`)
}

// TabTo waits until the named control is enabled, and presses Tab or Shift+Tab until the control has the focus.
func (p *Page) TabTo(name string) {
	p.t.Helper()
	p.waitEnabled(name)
	var visited []string
	for range 100 {
		if Eval[bool](p, "document.activeElement === "+Control(name)) {
			return
		}
		visited = append(visited, Eval[string](p, nameOf+"(document.activeElement).slice(0, 30)"))
		if Eval[bool](p, "(document.activeElement.compareDocumentPosition("+Control(name)+") & Node.DOCUMENT_POSITION_PRECEDING) > 0") {
			p.do(chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(chromedp.ModifierShift)))
		} else {
			p.Type(kb.Tab)
		}
	}
	p.t.Fatalf("Tab does not reach %q, but only: %s", name, strings.Join(visited, ", "))
}

// Press activates the named control with the keyboard.
func (p *Page) Press(name string) {
	p.t.Helper()
	p.TabTo(name)
	p.Type(Enter)
}

// Fill replaces the text of the named field with the keyboard.
func (p *Page) Fill(name, text string) {
	p.t.Helper()
	p.TabTo(name)
	p.Ctrl("a")
	p.Type(kb.Backspace + text)
}

// Type sends keys to the element that has the focus.
func (p *Page) Type(keys string) {
	p.t.Helper()
	for _, key := range keys {
		// One event must carry both the key and its text. A page can then cancel the text, as xterm.js does.
		events := kb.Encode(key)
		down, up := events[0], events[len(events)-1]
		down.Text = events[1].Text
		p.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, pressed := cdp.Call(ctx, t, input.DispatchKeyEvent, *down)
			_, released := cdp.Call(ctx, t, input.DispatchKeyEvent, *up)
			return errors.Join(pressed, released)
		}))
	}
}

// Ctrl sends a key together with the Control key.
func (p *Page) Ctrl(key string) {
	p.t.Helper()
	p.do(chromedp.KeyEvent(key, chromedp.KeyModifiers(chromedp.ModifierCtrl)))
}
