//go:build e2e

package backups

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// An installation consists of the processes and the store of one account.
type installation struct {
	*testinstallation.Installation
	t *testing.T
	// settings contains further keys for a standalone service, each followed by a comma.
	settings string
}

func newInstallation(t *testing.T, pds *testpds.Server, account testpds.Account) *installation {
	return &installation{Installation: testinstallation.New(t, pds, account), t: t}
}

// startStandalone starts a service that requests guests from the given accounts. Its configuration
// does not mention backups.
func (i *installation) startStandalone(bidders []string) {
	address, err := testport.Free()
	require.NoError(i.t, err)
	_, port, _ := net.SplitHostPort(address)
	i.WriteFile("data/credentials/default/default/identifier", i.Account.DID)
	i.WriteFile("data/credentials/default/default/password", i.Account.Password)
	quoted := make([]string, len(bidders))
	for n, did := range bidders {
		quoted[n] = strconv.Quote(did)
	}
	config := fmt.Sprintf(`{%s account: %q, dataDir: %q, port: %s, plcURL: %q, allowPrivateAddresses: true, disablePublicJetstream: true, request: {bidders: [%s]}}`,
		i.settings, i.Account.DID, i.DataDir(), port, i.PDS.PLCURL, strings.Join(quoted, ", "))
	i.AwaitReady(i.Spawn("infra-apiserver", "standalone", "--config="+i.WriteFile("standalone.yaml", config)))
	i.Run(i.t, "infra", "recovery-key", "export") // A key that nobody has saved is a problem.
}

var reasonOf = testinstallation.ReasonOf
