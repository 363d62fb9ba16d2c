package docs

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelayPageShowsTheScriptThatSetupPrints(t *testing.T) {
	page, err := os.ReadFile("../../docs/hosting.md")
	require.NoError(t, err)
	script, err := os.ReadFile("../../internal/relay/prepare.txt")
	require.NoError(t, err)
	require.Contains(t, string(page), string(script))
}
