package remote

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAddressCannotBecomeAnOptionOfSSH(t *testing.T) {
	for address, want := range map[string]string{
		"ssh://my_alias": "my_alias", "SSH://alice@example.com:2222/": "-p 2222 alice@example.com", "ssh://a.b@corp@[2001:db8::1]": "a.b@corp@2001:db8::1",
	} {
		a, err := ParseAddress(address)
		require.NoError(t, err, address)
		require.Equal(t, want, strings.Join(a.arguments(), " "))
	}
	for _, address := range []string{"", "ssh://", "ssh:host", "https://host", "ssh://-V", "ssh://-V@host", "ssh://a;b", "ssh://host:0", "ssh://host:65536", "ssh://host/path", "ssh://a:hunter2@host", "ssh://a:hunter2"} {
		_, err := ParseAddress(address)
		require.Error(t, err, address)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestOnlyTheKubeconfigOfAnInstallationIsUsed(t *testing.T) {
	home := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, ".kube"), 0o700))
	files := slices.DeleteFunc(Kubeconfigs(home), func(file string) bool { return !strings.HasPrefix(file, home) })
	write := func(name, context string) {
		content := fmt.Appendf(nil, "{clusters: [{name: a, cluster: {server: 'https://%s'}}], contexts: [{name: %s, context: {cluster: a}}], current-context: %[2]s}", name, context)
		require.NoError(t, os.WriteFile(filepath.Join(home, ".kube", name), content, 0o600))
	}
	write("config", "production")
	_, err := loadInstallation(files)
	require.Error(t, err)
	for _, newest := range []string{"infra-apiserver.config", "infra-apiserver-2.config"} {
		write(newest, installationContext)
		config, err := loadInstallation(files)
		require.NoError(t, err)
		require.Equal(t, "https://"+newest, config.Host)
	}
}
