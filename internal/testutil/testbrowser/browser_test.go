//go:build e2e

package testbrowser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder collects failures instead of failing the test.
type recorder struct {
	testing.TB
	failures strings.Builder
}

func (r *recorder) Errorf(format string, args ...any) { fmt.Fprintf(&r.failures, format+"\n", args...) }

// A page and its sandboxed frame contain several faults. Each fault must fail the test.
func TestFaultsFailTheTest(t *testing.T) {
	files := map[string]string{
		"/": `<!doctype html><script src="/throw.js"></script><script>0</script><button></button>` +
			`<pre>` + strings.Repeat("wide", 20) + `</pre><iframe sandbox="allow-scripts" src="/frame"></iframe>`,
		"/frame":    `<!doctype html><style></style><p>loaded`,
		"/throw.js": `throw new Error('from the script')`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'")
		_, _ = io.WriteString(w, files[r.URL.Path])
	}))
	defer server.Close()
	r := &recorder{}
	t.Run("browser", func(t *testing.T) {
		r.TB = t
		p := Start(r, Options{})
		p.Open(server.URL)
		p.Frame("/frame").See("loaded")
		p.AuditLayouts("faults")
	})
	for _, want := range []string{"from the script", "inline script", "inline style", "button-name", "want at most 320"} {
		require.Contains(t, r.failures.String(), want)
	}
}

// A live page can move a control after Click has found its position.
func TestClickFollowsAControlThatMoves(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `<!doctype html><style>button:not([hidden]) { display: block; width: 9em }</style>
			<button id="other" hidden onclick="log.append('other ')">Other</button>
			<button id="wanted" onclick="log.append('wanted ')">Wanted</button><p id="log"></p>
			<script>wanted.scrollIntoView = () => queueMicrotask(() => { other.hidden = false })</script>`)
	}))
	defer server.Close()
	p := Start(t, Options{})
	p.Open(server.URL)
	p.Click("Wanted")
	require.Equal(t, "wanted ", Eval[string](p, "log.textContent"))
}
