// Package testreceiver receives notifications and pings on loopback.
package testreceiver

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Token is the secret part of a receiver's URL.
const Token = "secret-topic"

// Receiver is an HTTP server that records the bodies of the requests that it accepts.
type Receiver struct {
	// URLFile is the path of a file that contains the receiver's URL.
	URLFile string
	// Failing makes the receiver refuse requests with an answer that quotes the URL.
	Failing atomic.Bool

	mu     sync.Mutex
	bodies []string
}

// Start runs a receiver until the test ends.
func Start(t testing.TB) *Receiver {
	t.Helper()
	r := &Receiver{URLFile: filepath.Join(t.TempDir(), "url")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil || r.Failing.Load() {
			http.Error(w, request.URL.Path, http.StatusServiceUnavailable)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bodies = append(r.bodies, string(body))
	}))
	t.Cleanup(server.Close)
	require.NoError(t, os.WriteFile(r.URLFile, []byte(server.URL+"/"+Token+"\n"), 0o600))
	return r
}

// Take returns the bodies that have arrived since the last call.
func (r *Receiver) Take() (bodies []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	bodies, r.bodies = r.bodies, nil
	return bodies
}

// Await takes bodies until one contains the text.
func (r *Receiver) Await(t testing.TB, text string) {
	t.Helper()
	var bodies []string
	testwait.Until(t, "a request that contains "+text, func() error {
		bodies = append(bodies, r.Take()...)
		if !slices.ContainsFunc(bodies, func(body string) bool { return strings.Contains(body, text) }) {
			return fmt.Errorf("got %q", bodies)
		}
		return nil
	})
}
