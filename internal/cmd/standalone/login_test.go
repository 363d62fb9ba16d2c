package standalone

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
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
