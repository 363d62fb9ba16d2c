package testbrowser

import (
	"os"
	"path/filepath"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// These are sizes of the window, in CSS pixels. WCAG requires a page to fit the narrow width.
const wide, narrow, height = 1200, 320, 800

// axeScript returns one line for each finding. It skips frames, because a sandboxed frame must be audited separately.
// A frame requires no landmarks, because the page provides them.
const axeScript = `axe.run({iframes: false, preload: false, rules: {'target-size': {enabled: true}, region: {enabled: window === top}}}).then(result =>
	result.violations.flatMap(v => v.nodes.map(n => v.id + ': ' + n.html + ': ' + n.failureSummary)))`

// Audit fails the test for each finding of axe-core. The name identifies the screen in the failure.
func (p *Page) Audit(name string) {
	p.t.Helper()
	if !Eval[bool](p, "'axe' in window") {
		root, err := testkubectl.ModuleRoot()
		require.NoError(p.t, err)
		axe, err := os.ReadFile(filepath.Join(root, "internal", "console", "web", "node_modules", "axe-core", "axe.min.js"))
		require.NoError(p.t, err, "to install axe-core, run: make test-console")
		Eval[bool](p, string(axe)+"\n;true")
	}
	for _, finding := range Eval[[]string](p, axeScript) {
		p.t.Errorf("axe-core on %s: %s", name, finding)
	}
}

// AuditLayouts audits a tab in a narrow and a wide window, each in both themes. The page must never
// scroll sideways. If TEST_SCREENSHOTS names a directory, AuditLayouts saves four screenshots there.
func (p *Page) AuditLayouts(name string) {
	p.t.Helper()
	for _, layout := range []struct {
		name, scheme string
		width        int64
	}{{"narrow-dark", "dark", narrow}, {"narrow", "light", narrow}, {"dark", "dark", wide}, {"light", "light", wide}} {
		screen := name + "-" + layout.name
		_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: layout.scheme}},
		})
		require.NoError(p.t, err)
		p.Resize(layout.width, height)
		p.Audit(screen)
		if width := Eval[int64](p, "document.documentElement.scrollWidth"); width > layout.width {
			p.t.Errorf("%s is %d pixels wide, want at most %d", screen, width, layout.width)
		}
		if dir := os.Getenv("TEST_SCREENSHOTS"); dir != "" {
			p.Screenshot(filepath.Join(dir, screen+".png"))
		}
	}
}

// Resize sets the size of a tab, in CSS pixels.
func (p *Page) Resize(width, height int64) {
	p.t.Helper()
	p.do(chromedp.EmulateViewport(width, height))
}

// Screenshot saves a whole tab as a PNG file.
func (p *Page) Screenshot(path string) {
	p.t.Helper()
	image, err := run(p, chromedp.FullScreenshot(100))
	require.NoError(p.t, err)
	require.NoError(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(p.t, os.WriteFile(path, image, 0o644))
}
