package contracttest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// TestReferencePDS runs the suite against the reference PDS, which defines the expected behavior.
func TestReferencePDS(t *testing.T) { Run(t, testpds.StartReference) }

// TestPDSBehindAnEntryway runs the suite against the reference PDS as Bluesky deploys it.
func TestPDSBehindAnEntryway(t *testing.T) {
	Run(t, func(t testing.TB, o testpds.Options) *testpds.Server {
		o.Entryway = true
		return testpds.StartReference(t, o)
	})
}

// TestEmbeddedPDS runs the suite against package devpds.
func TestEmbeddedPDS(t *testing.T) { Run(t, testpds.StartDev) }

// TestOtherPDS runs the suite against a deliberately unusual PDS. That PDS behaves differently from
// the reference PDS wherever the lexicons allow a difference.
func TestOtherPDS(t *testing.T) { Run(t, testpds.StartOther) }

// TestPlainPDS runs the suite against a PDS whose refusals are not XRPC errors.
func TestPlainPDS(t *testing.T) { Run(t, testpds.StartPlain) }

// The reference PDS has no adjustable clock. This test therefore reads the PDS's JWT secret from
// the data directory, and signs a token that has already expired.
func TestReferencePDSExpiredToken(t *testing.T) {
	dir := t.TempDir()
	s := testpds.StartReference(t, testpds.Options{DataDir: dir})
	b, err := os.ReadFile(filepath.Join(dir, "state.json"))
	if err != nil {
		t.Fatal(err)
	}
	var state struct{ JWTSecret string }
	if err := json.Unmarshal(b, &state); err != nil {
		t.Fatal(err)
	}
	ExpiredToken(t, s, func(token string) string {
		parsed, parts, err := jwt.NewParser().ParseUnverified(token, jwt.MapClaims{})
		if err != nil || len(parts) != 3 {
			t.Fatal(err)
		}
		claims := parsed.Claims.(jwt.MapClaims)
		claims["iat"], claims["exp"] = time.Now().Add(-3*time.Hour).Unix(), time.Now().Add(-time.Hour).Unix()
		signed, err := parsed.SignedString([]byte(state.JWTSecret))
		if err != nil {
			t.Fatal(err)
		}
		return signed
	})
}

// This test expires a token by advancing the embedded PDS's clock.
func TestEmbeddedPDSExpiredToken(t *testing.T) {
	clk := testclock.NewFakeClock(time.Now())
	p, err := devpds.Open(devpds.Config{Memory: true, Clock: clk})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	s := &testpds.Server{URL: p.URL(), PLCURL: p.URL()}
	for _, a := range p.Accounts() {
		s.Accounts = append(s.Accounts, testpds.Account{Handle: a.Handle, DID: a.DID, Password: a.Password})
	}
	var stepped sync.Map // advance the clock only once per token, so that the renewed token stays valid
	ExpiredToken(t, s, func(token string) string {
		if _, done := stepped.LoadOrStore(token, true); !done {
			clk.Step(3 * time.Hour)
		}
		return token
	})
}
