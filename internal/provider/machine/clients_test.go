//go:build linux

package machine

import (
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMachineOfAnEarlierReleaseReceivesOnlyTheClientsData(t *testing.T) {
	old, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer old.Close() //nolint:errcheck // the test has ended
	conn, err := DialFor(t.Context(), old.Addr().String(), netip.MustParseAddr("11.0.0.7"), 0)
	require.NoError(t, err)
	_, err = io.WriteString(conn, "SSH-2.0")
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	inside, err := old.Accept()
	require.NoError(t, err)
	defer inside.Close() //nolint:errcheck // only read
	data, err := io.ReadAll(inside)
	require.NoError(t, err)
	require.Equal(t, "SSH-2.0", string(data))
}
