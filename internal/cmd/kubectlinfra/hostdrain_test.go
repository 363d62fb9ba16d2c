package kubectlinfra

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A second guest is rented after the command has listed the guests. The command must not drain the offer.
func TestDrainRefusesGuestsThatWereNotShown(t *testing.T) {
	t.Parallel()
	const guest = `{"metadata":{"name":%q,"labels":{"hosting.socialweb.computer/offer":"local"}}}`
	var lists atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, http.MethodGet, r.Method)
		items := fmt.Sprintf(guest, "first")
		switch {
		case strings.HasSuffix(r.URL.Path, "/computeoffers"):
			items = `{"metadata":{"name":"local"}}`
		case lists.Add(1) > 1:
			items += "," + fmt.Sprintf(guest, "second")
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"items":[%s]}`, items)
	}))
	t.Cleanup(server.Close)
	keyboard, terminal, err := pty.Open()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
	_, err = keyboard.WriteString("y\n")
	require.NoError(t, err)
	var out strings.Builder
	code := Run(t.Context(), []string{"host", "drain", emptyKubeconfig(t), "--server", server.URL}, Streams{In: terminal, Out: &out, Err: &out})
	require.Equal(t, 1, code)
	require.Contains(t, out.String(), "guest second was rented in the meantime")
}
