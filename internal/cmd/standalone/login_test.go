package standalone

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestSetupRefusesAPDSThatIgnoresSwaps(t *testing.T) {
	t.Parallel()
	m := newMachineAt(t, testpds.StartWithoutSwap(t, testpds.Options{}))
	err := m.setup(m.pds.Accounts[0].Password, "--request")
	require.ErrorIs(t, err, atproto.ErrUnsuitable)
	require.ErrorContains(t, err, "swapRecord")
	require.NoFileExists(t, m.config)
}

func TestSetupAcceptsOtherPDSesThatEnforceSwaps(t *testing.T) {
	t.Parallel()
	for _, pds := range []*testpds.Server{testpds.StartOther(t, testpds.Options{}), testpds.StartPlain(t, testpds.Options{})} {
		m := newMachineAt(t, pds)
		require.NoError(t, m.setup(pds.Accounts[0].Password, "--request"))
		m.start()
		m.stop()
	}
}

func TestDataDirectoryAndBackupProtectTheAccount(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	main, file := m.pds.Accounts[0].Password, filepath.Join(m.data, credentialsDir, "password")
	requireAppPassword := func() {
		t.Helper()
		login := atproto.Credentials{Identifier: m.did(), Password: m.read(file)}
		session, err := atproto.Login(t.Context(), m.pds.URL, login, atproto.LoginOptions{AllowPrivate: true, TrustPDS: true})
		require.NoError(t, err)
		require.False(t, session.UsesMainPassword())
	}
	require.NoError(t, m.setup(main, "--request"))
	requireAppPassword()
	first := m.read(file)

	var out testbinary.Buffer
	require.NoError(t, m.do(t.Context(), &out, main, "login"))
	requireAppPassword()
	require.NotContains(t, out.String(), m.read(file))
	require.NoError(t, m.do(t.Context(), &out, first, "login"))
	require.Equal(t, first, m.read(file), "an app password is stored as it is")

	// An earlier release has stored the main password.
	require.NoError(t, os.WriteFile(file, []byte(main), 0o600))
	m.start()
	testwait.Until(t, "the exchange", func() error {
		if m.read(file) == main {
			return errors.New("the main password is still stored")
		}
		return nil
	})
	requireAppPassword()
	requireRedirectedBackupIsPrivate(t, m)
}

func TestServiceNeverWorksWithAStoredMainPassword(t *testing.T) {
	t.Parallel()
	var watching atomic.Bool
	var tokens sync.Map
	m := newMachineAt(t, testpds.StartBehind(t, testpds.Options{}, func(pds http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if token := r.Header.Get("Authorization"); token != "" && watching.Load() && !strings.HasSuffix(r.URL.Path, ".createAppPassword") {
				tokens.Store(token, nil)
			}
			pds.ServeHTTP(w, r)
		})
	}))
	main := m.pds.Accounts[0].Password
	require.NoError(t, m.setup(main, "--request"))
	require.NoError(t, os.WriteFile(filepath.Join(m.data, credentialsDir, "password"), []byte(main), 0o600))
	watching.Store(true)
	m.start()

	var scopes []string
	for token := range tokens.Range {
		payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token.(string), ".")[1])
		require.NoError(t, err)
		var claims struct{ Scope string }
		require.NoError(t, json.Unmarshal(payload, &claims))
		scopes = append(scopes, claims.Scope)
	}
	require.Equal(t, []string{"com.atproto.appPass"}, slices.Compact(scopes))
}

func TestSetupNamesTheSecondFactor(t *testing.T) {
	t.Parallel()
	m := newMachineAt(t, testpds.StartBehind(t, testpds.Options{}, func(pds http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, ".createSession") {
				pds.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = io.WriteString(w, `{"error": "AuthFactorTokenRequired"}`)
		})
	}))
	err := m.setup(m.pds.Accounts[0].Password, "--request")
	require.ErrorContains(t, err, "two-factor authentication")
	require.ErrorContains(t, err, "create an app password")
}

func requireRedirectedBackupIsPrivate(t *testing.T, m *machine) {
	file, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	require.NoError(t, err)
	require.NoError(t, file.Chmod(0o644))
	cmd := m.cli().newCommand()
	cmd.SetArgs([]string{"backup", "-", "--config", m.config})
	cmd.SetOut(file)
	cmd.SetErr(io.Discard)
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	info, err := file.Stat()
	require.NoError(t, errors.Join(err, file.Close()))
	require.Equal(t, os.FileMode(0o600), info.Mode())
}
