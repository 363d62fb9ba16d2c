package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoCommandCreatesAFileNamedHyphen(t *testing.T) {
	for _, args := range [][]string{
		{"login", "alice.invalid", "--file=-"},
		{"ssh-config", "--file=-"},
		{"oauth-client", "--client-id=https://client.invalid/client.json", "--oauth-client-key=-"},
	} {
		r := runOffline(t, args...)
		require.NotZero(t, r.code, args)
		require.Contains(t, r.err, "specify a file", args)
		require.NoFileExists(t, "-")
	}
}
