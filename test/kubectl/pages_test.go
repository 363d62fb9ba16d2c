package kubectl

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testtranscript"
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// startWithGuests starts the server as `make run` does in a checkout, and returns a kubectl with the plugin.
func startWithGuests(t *testing.T, checkout string) *testkubectl.Kubectl {
	t.Helper()
	testneed.UserNamespaces(t)
	server := testdev.Start(t, testdev.Options{DataDir: filepath.Join(checkout, ".infra"), Controller: true, Guests: testguest.Program(t)})
	return withPlugin(t, server.Kubectl(t))
}

// followPage runs a page's transcripts against a new server.
func followPage(t *testing.T, path, checkout string) {
	t.Helper()
	k := startWithGuests(t, checkout)
	shell := testtranscript.Shell{Dir: checkout, Env: k.Command(t.Context()).Env}
	testtranscript.Read(t, path, "").Follow(t, shell)
}
