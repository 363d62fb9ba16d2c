package manager

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

func TestHandlesOfTheEmbeddedPDSAreVerified(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice"}})
	handles, alice := Network{AllowPrivate: true, PLCURL: pds.PLCURL}.handles(), pds.Accounts[0]
	defer handles.Close()
	require.Equal(t, map[string]string{alice.DID: alice.Handle}, handles.Lookup(t.Context(), []string{alice.DID}))
}
