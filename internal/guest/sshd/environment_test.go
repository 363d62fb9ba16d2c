//go:build linux

package sshd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAGuestWithOneUserIDGetsANotice(t *testing.T) {
	require.Contains(t, userIDNotice("         0       1000          1\n"), "only one user ID")
	for _, uidMap := range []string{"", "0 0 4294967295\n", "0 1000 1\n1 100000 65536\n"} {
		require.Empty(t, userIDNotice(uidMap))
	}
}
