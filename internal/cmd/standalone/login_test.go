package standalone

import (
	"errors"
	"io"
	"os"
	"path/filepath"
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
