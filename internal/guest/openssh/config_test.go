//go:build linux

package openssh

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// OpenSSH 10.4 prints its keywords in mixed case, and earlier versions in lowercase.
func TestTheCaseOfKeywordsDoesNotMatter(t *testing.T) {
	t.Parallel()
	const dump = "UsePAM no\nPermitRootLogin yes\nPubkeyAuthentication yes\nAuthenticationMethods any\nForceCommand none\n" +
		"ChrootDirectory none\nAuthorizedKeysFile .ssh/authorized_keys\n"
	for _, text := range []string{dump, strings.ToLower(dump)} {
		files := configure(parseSettings(text), "/system", "/key", true)
		require.Contains(t, files[configFile], " .ssh/authorized_keys\n")
		require.Contains(t, files[configFile], "UsePAM yes")
		require.Empty(t, files[rootConfigFile])
	}
}

func TestSettingsAreReusedOnlyForTheSameFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	read := func(name, content string) (string, bool) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		var inputs strings.Builder
		constant := readConfig(&inputs, filepath.Join(dir, "main"), 0)
		return inputs.String(), constant
	}
	first, constant := read("main", "# Match User a\nINCLUDE "+dir+"/*.conf\n")
	require.True(t, constant)
	second, constant := read("a.conf", "PermitRootLogin no")
	require.True(t, constant)
	require.NotEqual(t, first, second)
	for _, content := range []string{"  match Group a", "Match=User a", `Include "a b"`, "Include " + dir + "/a.conf"} {
		_, constant = read("a.conf", content)
		require.False(t, constant, content)
	}
}
