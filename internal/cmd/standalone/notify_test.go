package standalone

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestNotifyTestAndAFailingPing(t *testing.T) {
	t.Parallel()
	m, inbox, pings := newMachine(t), testreceiver.Start(t), testreceiver.Start(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	m.fails("add notify: {urlFile: PATH}", "notify-test")
	m.edit("dataDir:", fmt.Sprintf("notify: {urlFile: %q, format: json, pingURLFile: %q}\ndataDir:", inbox.URLFile, pings.URLFile))
	m.run("notify-test")
	require.Regexp(t, `"text":".*test message`, inbox.Take()[0])
	require.Len(t, pings.Take(), 1)

	pings.Failing.Store(true)
	m.fails("the ping was not delivered: the receiver answered 503", "notify-test")
	m.start()
	testwait.Until(t, "the failure in the status", func() error {
		var out testbinary.Buffer
		if err := m.do(t.Context(), &out, "", "status"); err == nil || !strings.Contains(out.String(), "PingFailed") {
			return errors.New(out.String())
		}
		require.NotContains(t, out.String(), testreceiver.Token)
		return nil
	})
}

func TestURLInTheConfigurationIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, value := range []string{" URL", "[ URL]", "{url: URL}", "{urlFile: URL}", "{pingURLFile: URL}"} {
		_, err := parseConfig([]byte("notify: " + strings.Replace(value, " URL", ` "https://a.test/secret"`, 1)))
		require.ErrorContains(t, err, "notify")
		require.NotContains(t, err.Error(), "secret")
	}
}
