package kubectl

import (
	"path/filepath"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testtranscript"
)

func TestReadmeTranscripts(t *testing.T) {
	t.Parallel()
	followReadme(t, nil)
}

// This test ignores TEST_PDS, so that the gate has one pass from kubectl to a shell on the reference PDS.
func TestWalkthroughOnTheReferencePDS(t *testing.T) {
	t.Parallel()
	followReadme(t, testpds.StartReference(t, testpds.Options{}))
}

// followReadme runs the README's walkthrough. If pds is nil, the server embeds its own.
func followReadme(t *testing.T, pds *testpds.Server) {
	t.Helper()
	testneed.Programs(t, "curl", "jq")
	testneed.UserNamespaces(t)
	checkout := t.TempDir()
	server := testdev.Start(t, testdev.Options{DataDir: filepath.Join(checkout, ".infra"), PDS: pds, Controller: true, Guests: testguest.Program(t)})

	shell := testtranscript.Shell{Dir: checkout, Env: withPlugin(t, server.Kubectl(t)).Command(t.Context()).Env}
	testtranscript.Walkthrough(t, "../../README.md").Follow(t, shell)
}
