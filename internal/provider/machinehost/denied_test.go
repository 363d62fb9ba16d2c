package machinehost

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDenyListFollowsTheHostsAddresses(t *testing.T) {
	dir := t.TempDir()
	deny, err := ParseDeny([]string{"11.9.0.1", "11.8.0.0/16"})
	require.NoError(t, err)
	// run simulates one start of the provider, and returns the content of the deny list. The
	// arguments are the addresses that the provider discovers. An empty argument means that the
	// provider cannot discover that address.
	run := func(relay, public string) (content string) {
		synctest.Test(t, func(t *testing.T) {
			started := time.Now()
			l := newDenyList(dir, &Config{Deny: deny, Advertised: "relay.example.com", PublicAddress: func() netip.Addr {
				if public == "" || time.Since(started) < time.Second {
					return netip.Addr{}
				}
				return netip.MustParseAddr(public)
			}})
			l.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
				if relay == "" || time.Since(started) < time.Second {
					return nil, errors.New("the network is down")
				}
				return []netip.Addr{netip.MustParseAddr(relay)}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*resolveRetry)
			defer cancel()
			l.run(ctx)
			data, err := os.ReadFile(l.path())
			require.NoError(t, err)
			content = string(data)
		})
		return content
	}
	const networks = `{"networks":["11.9.0.1/32","11.8.0.0/16"],`
	require.JSONEq(t, networks+`"advertised":["11.0.0.2"],"public":"11.0.0.3"}`, run("::ffff:11.0.0.2", "11.0.0.3"))
	require.JSONEq(t, networks+`"advertised":["11.0.0.2"],"public":"11.0.0.3"}`, run("", ""), "after a start without a network")
	require.JSONEq(t, networks+`"advertised":["11.0.0.4"],"public":"11.0.0.5"}`, run("11.0.0.4", "11.0.0.5"))
}

func TestParseDenyNamesAnInvalidValue(t *testing.T) {
	for _, text := range []string{"router.example.com", "11.0.0.0/33", "2001:db8::/32", "::ffff:11.0.0.1", ""} {
		_, err := ParseDeny([]string{text})
		require.ErrorContains(t, err, `"`+text+`": must be an IPv4 address`)
	}
}
