package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
)

func TestNotifyTestNeedsNoCluster(t *testing.T) {
	inbox, cmd := testreceiver.Start(t), newRoot(t.Context())
	cmd.SetArgs([]string{"--notify-test"})
	require.ErrorContains(t, cmd.Execute(), "requires --notify-url-file")
	cmd.SetArgs([]string{"--notify-test", "--notify-url-file", inbox.URLFile})
	require.NoError(t, cmd.Execute())
	require.Len(t, inbox.Take(), 1)
}
