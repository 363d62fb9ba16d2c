package machine

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// The test evaluates the policy and connects to nothing.
func TestARunningMachineFollowsTheDenyList(t *testing.T) {
	dir := t.TempDir()
	_, err := openDenied(dir)
	require.Error(t, err, "openDenied must fail if the list is missing")
	require.NoError(t, os.Symlink("/guests/web", filepath.Join(dir, "20001")))
	synctest.Test(t, func(t *testing.T) {
		write := func(content string) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, DeniedFile), []byte(content), 0o600))
			time.Sleep(2 * deniedMaxAge)
		}
		write(`{"networks":["10.1.0.1/32","11.9.0.0/16"],"advertised":["11.0.0.2"],"public":"11.0.0.3"}`)
		denied, err := openDenied(dir)
		require.NoError(t, err)
		p := &policy{
			reach: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}, denied: denied.current, published: denied.dir,
			host: netip.MustParseAddr("127.0.0.1"), own: func(netip.Addr) bool { return false },
		}
		expect := func(want bool, destinations ...string) {
			t.Helper()
			for _, destination := range destinations {
				protocol, to, _ := strings.Cut(destination, " ")
				_, got := p.route(protocol, netip.MustParseAddrPort(to))
				require.Equal(t, want, got, destination)
			}
		}
		expect(true, "tcp 10.1.0.2:80", "tcp 11.0.0.2:20001", "tcp 11.0.0.4:80", "icmp 11.0.0.4:0")
		expect(false, "tcp 10.1.0.1:80", "udp 11.9.1.1:53", "icmp 11.9.1.1:0", "tcp 11.0.0.2:22", "udp 11.0.0.2:20001",
			"tcp 11.0.0.3:80", "tcp 11.0.0.3:20001", "udp 11.0.0.3:1900", "icmp 11.0.0.3:0")
		for _, content := range []string{`{"public":"11.0.0.4"}`, "damaged"} {
			write(content)
			expect(true, "tcp 11.0.0.3:80")
			expect(false, "tcp 11.0.0.4:80")
		}
	})
}
