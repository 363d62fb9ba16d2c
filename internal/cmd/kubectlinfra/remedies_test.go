package kubectlinfra

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The page is generated from the rules, so a new remedy is checked without another entry here.
func TestEachRemedyIsACommandOfThePlugin(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/conditions.md")
	require.NoError(t, err)
	remedies := regexp.MustCompile("`kubectl infra ([^`]+)`").FindAllStringSubmatch(string(page), -1)
	require.Greater(t, len(remedies), 10)
	for _, remedy := range remedies {
		cmd, args, err := newRoot(Streams{}).Find(strings.Fields(strings.ReplaceAll(remedy[1], "SIZE", "1Gi")))
		require.NoError(t, err, remedy[0])
		require.True(t, cmd.HasParent(), remedy[0])
		if !cmd.DisableFlagParsing { // Such a command passes its arguments to another program.
			require.NoError(t, cmd.ParseFlags(args), remedy[0])
			require.NoError(t, cmd.ValidateArgs(cmd.Flags().Args()), remedy[0])
		}
	}
}
