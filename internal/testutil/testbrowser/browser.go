// Package testbrowser drives Debian's Chromium in tests. A violation of the Content Security Policy
// or a script error fails the test, and so does a finding of axe-core in Audit.
package testbrowser

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Options configures Start.
type Options struct {
	// Prefix is a command that runs Chromium, such as nsenter with its arguments.
	Prefix []string
	// Hosts lists names that Chromium may resolve, in addition to the loopback names. Chromium
	// accepts any certificate if the list is not empty.
	Hosts []string
	// Local is a name that leads to 127.0.0.1. With it, Chromium also accepts any certificate.
	Local string
	// ThirdParty means that the pages belong to another project. Their errors do not fail the test.
	ThirdParty bool
}

// Page is a tab, or a frame that has its own process.
type Page struct {
	t       testing.TB
	ctx     context.Context
	options Options
	close   func()

	mu     sync.Mutex
	errors []string
}

// Start runs Chromium until the test ends, and returns its first tab.
func Start(t testing.TB, o Options) *Page {
	t.Helper()
	path, err := exec.LookPath("chromium")
	require.NoError(t, err, "to install Chromium, run as root: hack/packages.sh install console")
	rules := strings.Join(append([]string{"MAP * ~NOTFOUND", "127.0.0.1", "localhost", "*.localhost"}, o.Hosts...), ", EXCLUDE ")
	if o.Local != "" {
		rules = "MAP " + o.Local + " 127.0.0.1, " + rules
	}
	home := t.TempDir()
	flags := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]),
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.WindowSize(wide, height),
		chromedp.Env("HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_CACHE_HOME="+home),
		chromedp.Flag("lang", "en"), chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", rules),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-popup-blocking", false),
		chromedp.Flag("ignore-certificate-errors", len(o.Hosts) > 0 || o.Local != ""))
	if len(o.Prefix) > 0 {
		prefix := exec.Command(o.Prefix[0], o.Prefix[1:]...)
		require.NoError(t, prefix.Err)
		flags = append(flags, chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) { cmd.Path, cmd.Args = prefix.Path, append(prefix.Args, cmd.Args...) }))
	}
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), flags...)
	t.Cleanup(cancel)
	p := attach(t, ctx, o)
	p.Resize(wide, height)
	return p
}

func attach(t testing.TB, parent context.Context, o Options, options ...chromedp.ContextOption) *Page {
	t.Helper()
	p := &Page{t: t, options: o}
	ctx, cancel := chromedp.NewContext(parent, append(options, chromedp.WithListener(p.observe))...)
	p.ctx = ctx
	p.close = sync.OnceFunc(func() {
		_, _ = Try[bool](p, "true") // The response follows all earlier events. A removed frame returns an error.
		cancel()
		if errs := p.TakeErrors(); len(errs) > 0 && !o.ThirdParty {
			t.Errorf("the browser reported errors:\n%s", strings.Join(errs, "\n"))
		}
	})
	t.Cleanup(p.close)
	require.NoError(t, chromedp.Do(ctx)) // The first call must have no timeout, because its context owns the target.
	return p
}

// Close stops observing the page before the test ends. For the first tab, it also stops Chromium.
func (p *Page) Close() { p.close() }

// observe records errors. It ignores failed requests, because a page must handle those itself.
func (p *Page) observe(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		p.errors = append(p.errors, (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error())
	case *runtime.EventConsoleAPICalled:
		if e.Type == "error" && len(e.Args) > 0 {
			p.errors = append(p.errors, fmt.Sprintf("console.error: %s%s", e.Args[0].Value, e.Args[0].Description))
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" && e.Entry.Source != "network" {
			p.errors = append(p.errors, e.Entry.Text)
		}
	}
}

// TakeErrors returns the errors that the browser has reported so far. They no longer fail the test.
func (p *Page) TakeErrors() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	errs := p.errors
	p.errors = nil
	return errs
}

// Frame waits for a sandboxed frame whose URL contains the given text. Chromium also reports the
// errors that the frame had before this call.
func (p *Page) Frame(url string) *Page {
	p.t.Helper()
	return p.find("iframe", url)
}

// Tab waits for a tab whose URL contains the given text.
func (p *Page) Tab(url string) *Page {
	p.t.Helper()
	return p.find("page", url)
}

func (p *Page) find(kind, url string) *Page {
	p.t.Helper()
	var id target.ID
	testwait.Until(p.t, "the "+kind+" "+url, func() error {
		targets, err := chromedp.Targets(p.ctx)
		require.NoError(p.t, err)
		var urls []string
		for _, info := range targets {
			if info.Type == kind && strings.Contains(info.URL, url) {
				id = info.TargetID
				return nil
			}
			urls = append(urls, info.URL)
		}
		return fmt.Errorf("the browser has only %q", urls)
	})
	return attach(p.t, p.ctx, p.options, chromedp.WithTargetID(id), chromedp.WithDetachOnCancel())
}

func run[T any](p *Page, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(p.ctx, testwait.Timeout)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func (p *Page) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	_, err := run(p, chromedp.Steps(steps...))
	require.NoError(p.t, err)
}

// Try returns the value of a JavaScript expression. If the value is a promise, Try awaits it.
func Try[T any](p *Page, expression string) (T, error) {
	return run(p, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Eval is like Try, but an error fails the test.
func Eval[T any](p *Page, expression string) T {
	p.t.Helper()
	value, err := Try[T](p, expression)
	require.NoError(p.t, err)
	return value
}
